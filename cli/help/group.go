package help

import (
	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/flags"
)

type group struct {
	heading string // empty for the flags in no group
	flags   *pflag.FlagSet
}

// groups splits a flag set into groups. The flags in each group are sorted.
func groups(fs *pflag.FlagSet) []group {
	list := []group{{"", pflag.NewFlagSet("", pflag.ContinueOnError)}}
	byHeading := map[string]*pflag.FlagSet{"": list[0].flags}
	fs.VisitAll(func(f *pflag.Flag) {
		heading := ""
		if a := f.Annotations[flags.GroupAnnotation]; len(a) > 0 {
			heading = a[0]
		}
		if byHeading[heading] == nil {
			byHeading[heading] = pflag.NewFlagSet("", pflag.ContinueOnError)
			list = append(list, group{heading, byHeading[heading]})
		}
		byHeading[heading].AddFlag(f)
	})
	return list
}
