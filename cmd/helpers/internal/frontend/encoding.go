package frontend

import (
	"io"
	"os"
	"regexp"
)

// unparsed matches the errors of the docker CLI and Compose for a file of variables. They have no error types.
var unparsed = regexp.MustCompile(`invalid env file \((.+?)\): |failed to read (.+?): line \d+: `)

// utf16File returns the file of variables that err is about, if it starts with a byte order mark of UTF-16. The
// parsers report such a file with a dump of its bytes.
func utf16File(err error) (path string, ok bool) {
	m := unparsed.FindStringSubmatch(err.Error())
	if m == nil {
		return "", false
	}
	path = m[1] + m[2]
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // opening a pipe again would block
		return "", false
	}
	f, err := os.Open(path)
	if err != nil {
		return "", false
	}
	defer f.Close()
	mark, _ := io.ReadAll(io.LimitReader(f, 2))
	return path, string(mark) == "\xff\xfe" || string(mark) == "\xfe\xff"
}
