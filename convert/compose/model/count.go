package model

import (
	"slices"

	"github.com/muster/muster/internal/errtext"
)

// checkObjectCount compares a lower bound of the number of objects with Options.MaxObjects. The
// manager checks the exact number. Secrets and configs are not counted, because selectProfiles may
// remove them.
func (m *Model) checkObjectCount() error {
	if m.options.MaxObjects == 0 {
		return nil
	}
	s := m.sources
	n := s.count("services", "profiles", "extends") + s.count("jobs", "profiles", "extends") +
		s.count("networks", "external") + s.count("volumes", "external", "name")
	if n > m.options.MaxObjects {
		return errtext.Invalidf("stack %s declares at least %d objects, but the limit is %d: split it into several stacks",
			m.options.Name, n, m.options.MaxObjects)
	}
	return nil
}

// count returns the number of entries in a top-level section that are certain to become objects. It skips an entry
// if the entry has any key from the "optional" argument, or if a later file may reset the entry.
func (s *sources) count(section string, optional ...string) (n int) {
	excluded := make(map[string]bool)
	for _, all := range get(section, s.roots...) {
		if all.Tag == "!reset" || all.Tag == "!override" {
			return 0
		}
		for i := 0; i+1 < len(all.Content); i += 2 {
			name, entry := all.Content[i].Value, all.at(all.Content[i+1], 0)
			excluded[name] = excluded[name] || name == "<<" || entry.Tag == "!reset" ||
				slices.ContainsFunc(optional, func(key string) bool { return len(get(key, entry)) > 0 })
		}
	}
	for _, isExcluded := range excluded {
		if !isExcluded {
			n++
		}
	}
	return n
}
