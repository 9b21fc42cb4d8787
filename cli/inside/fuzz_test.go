package inside

import (
	"testing"

	"github.com/muster/muster/convert/flags"
)

// FuzzArguments: no input causes a panic.
func FuzzArguments(f *testing.F) {
	f.Add("web.1:/etc/hosts")
	f.Add("8080:80")
	f.Add("ctrl-p,ctrl-q")
	f.Fuzz(func(_ *testing.T, s string) {
		parseLocation(s)
		_, _ = parsePortPair(s)
		_, _ = flags.ParseKeys(s)
	})
}
