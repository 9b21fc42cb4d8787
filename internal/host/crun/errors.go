package crun

import (
	"fmt"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
)

// NotExecuted is the exit code of a process that crun has created, but that fails to exec its binary.
const NotExecuted = 1

// lookupError matches the errors of find_executable in crun's utils.c. The groups are the command and the cause.
var lookupError = lazyregexp.New("(?s)(?:executable file|the path|cannot find|open) `(.*)`" +
	`( not found in \$PATH| in \$PATH| not found| exists but it is not executable| is not a regular file|` +
	`: Permission denied|: Not a directory|: File name too long|: Too many levels of symbolic links).*`)

// Reword converts crun's error about a command that cannot be executed to runc's wording, from which muster and
// Docker's clients derive the exit codes 126 and 127. It returns any other message unchanged.
func Reword(message string) string {
	match := lookupError().FindStringSubmatch(message)
	if match == nil {
		return message
	}
	var cause string
	switch match[2] {
	case " not found in $PATH", " in $PATH":
		cause = "executable file not found in $PATH"
	case " not found":
		cause = "no such file or directory"
	case " exists but it is not executable", " is not a regular file":
		cause = "permission denied"
	default:
		cause = strings.ToLower(strings.TrimPrefix(match[2], ": "))
	}
	return fmt.Sprintf("exec: %q: %s", match[1], cause)
}
