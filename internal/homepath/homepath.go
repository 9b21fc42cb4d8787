// Package homepath makes ~name in a compose file mean ~/name. compose-go would resolve it in the project's directory,
// where a bind mount creates an empty directory in place of the user's data.
package homepath

import (
	"os"
	"strings"

	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/tree"
)

// Rewrite changes ~name to ~/name, and returns any other path unchanged.
func Rewrite(path string) string {
	name, hasTilde := strings.CutPrefix(path, "~")
	if !hasTilde || name == "" || os.IsPathSeparator(name[0]) {
		return path
	}
	return "~/" + name
}

// RewriteMount applies [Rewrite] to the source of a mount in the short syntax.
func RewriteMount(mount string) string {
	source, rest, hasSource := strings.Cut(mount, ":")
	if !hasSource {
		return mount
	}
	return Rewrite(source) + ":" + rest
}

// rewriteEntry applies [Rewrite] to the value of a mapping, or to the path of a list item NAME=PATH.
func rewriteEntry(entry string) string {
	name, path, isNamed := strings.Cut(entry, "=")
	if !isNamed || strings.HasPrefix(entry, "~") {
		return Rewrite(entry)
	}
	return name + "=" + Rewrite(path)
}

// Casts returns the conversions for the keys in which compose-go expands ~/name. They run during the interpolation,
// which also covers included and extended files. The function onRewrite is called whenever a value changes.
func Casts(onRewrite func()) map[tree.Path]interpolation.Cast {
	casts := make(map[tree.Path]interpolation.Cast)
	add := func(parent, keys string, rewrite func(string) string) {
		for key := range strings.FieldsSeq(keys) {
			casts[tree.NewPath(parent, key)] = func(written string) (any, error) {
				rewritten := rewrite(written)
				if rewritten != written {
					onRewrite()
				}
				return rewritten, nil
			}
		}
	}
	for _, workload := range []string{"services.*", "jobs.*"} {
		add(workload, "build build.context develop.watch.[].path", Rewrite)
		add(workload, "build.additional_contexts.* build.ssh.*", rewriteEntry)
		for _, container := range []string{workload, workload + ".pre_start.[]"} {
			add(container, "env_file env_file.[] env_file.[].path label_file label_file.[] volumes.[].source", Rewrite)
			add(container, "volumes.[]", RewriteMount)
		}
	}
	add("configs.*", "file", Rewrite)
	add("secrets.*", "file", Rewrite)
	add("volumes.*", "driver_opts.device", Rewrite)
	return casts
}
