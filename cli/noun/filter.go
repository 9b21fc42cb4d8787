package noun

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
)

// flag defines --filter and lists the keys in its help text.
func flag[T any](fs *pflag.FlagSet, filters []filter.Filter[T]) filter.Values {
	var keys, prefixKeys []string
	for _, f := range filters {
		keys = append(keys, f.Key)
		if f.Begins {
			prefixKeys = append(prefixKeys, f.Key)
		}
	}
	note := ""
	if len(prefixKeys) > 0 {
		note = "; a prefix is enough for " + strings.Join(prefixKeys, " and ")
	}
	return render.FilterFlag(fs, note, keys...)
}
