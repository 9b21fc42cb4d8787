package service

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
)

// misplacedFlagWarning returns a warning if the first argument after IMAGE is a "service create" option, and ""
// otherwise. Arguments after IMAGE are passed to the container. The user may intend that, so the result is a warning
// and not an error.
func misplacedFlagWarning(fs *pflag.FlagSet, args []string) string {
	if len(args) == 0 {
		return ""
	}
	name, _, _ := strings.Cut(args[0], "=")
	known := false
	switch {
	case strings.HasPrefix(name, "--"):
		known = fs.Lookup(name[2:]) != nil
	case len(name) > 1 && name[0] == '-':
		known = name[1] < utf8.RuneSelf && fs.ShorthandLookup(name[1:2]) != nil
	}
	if !known {
		return ""
	}
	return fmt.Sprintf("%s comes after the image, so it is passed to the container; put \"service create\" options before IMAGE", name)
}
