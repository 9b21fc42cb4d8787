package render

import (
	"fmt"
	"io"

	"github.com/muster/muster/cli/command"
)

// Fields returns a function that writes one aligned line of "inspect --pretty" to w,
// and nothing for a value that prints as empty.
func Fields(w io.Writer) func(key string, value any) {
	return func(key string, value any) {
		if text := fmt.Sprint(value); text != "" {
			fmt.Fprintf(w, "%-20s%s\n", command.Printable(key)+":", command.Printable(text))
		}
	}
}
