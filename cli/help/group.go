package help

import (
	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/helptext"
)

// groups splits a flag set into groups. The flags in each group are sorted.
func groups(fs *pflag.FlagSet) []helptext.Section {
	list := []helptext.Section{{Flags: pflag.NewFlagSet("", pflag.ContinueOnError)}}
	byHeading := map[string]*pflag.FlagSet{"": list[0].Flags}
	fs.VisitAll(func(f *pflag.Flag) {
		heading := ""
		if a := f.Annotations[flags.GroupAnnotation]; len(a) > 0 {
			heading = a[0]
		}
		if byHeading[heading] == nil {
			byHeading[heading] = pflag.NewFlagSet("", pflag.ContinueOnError)
			list = append(list, helptext.Section{Heading: heading, Flags: byHeading[heading]})
		}
		byHeading[heading].AddFlag(f)
	})
	return list
}
