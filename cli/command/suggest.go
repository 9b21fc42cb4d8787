package command

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// maxFlagSuggestions is the number of similar flags above which none is suggested.
const maxFlagSuggestions = 3

// suggestFlags returns the flags that the user may have meant, if err reports an unknown flag. A known Docker flag is
// not a typo, so it gets no suggestions.
func suggestFlags(cmd *cobra.Command, err error) []string {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if _, isDockers := unimplementedFlagMessage(cmd.CommandPath(), err); !ok || isDockers {
		return nil
	}
	typed := unknown.GetSpecifiedName()
	if isComposeProject := typed == "p" || typed == "project-name"; isComposeProject && cmd.Flags().Lookup("stack") != nil {
		return []string{"stack"}
	}
	if unknown.GetSpecifiedShortnames() != "" {
		if typed = longNameInCreate(cmd, typed); typed == "" {
			return nil
		}
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	return similarFlags(typed, names)
}

// longNameInCreate returns the flag that a shorthand stands for in the "create" command next to an "update" command,
// or "".
func longNameInCreate(cmd *cobra.Command, shorthand string) string {
	if cmd.Name() != "update" || !cmd.HasParent() || len(shorthand) != 1 {
		return ""
	}
	for _, sibling := range cmd.Parent().Commands() {
		if f := sibling.Flags().ShorthandLookup(shorthand); f != nil && sibling.Name() == "create" {
			return f.Name
		}
	}
	return ""
}

// similarFlags returns the names that match the first applicable rule.
func similarFlags(typed string, names []string) []string {
	letters := func(s string) string { return strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(s)) }
	list := func(s string) string { return letters(strings.TrimSuffix(strings.TrimSuffix(s, "-add"), "-rm")) }
	const minLength = 4 // shorter words resemble too many flags
	for _, matches := range []func(name string) bool{
		func(name string) bool { return letters(name) == letters(typed) },
		func(name string) bool { return list(name) == letters(typed) || letters(name)+"add" == letters(typed) },
		func(name string) bool { return len(typed) >= minLength && isOneEditAway(letters(name), letters(typed)) },
		func(name string) bool { return len(typed) >= minLength && isOneEditAway(list(name), letters(typed)) },
		func(name string) bool {
			return len(typed) >= minLength && (strings.HasPrefix(name, typed) || strings.HasSuffix(name, "-"+typed))
		},
	} {
		found := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !matches(name) })
		if len(found) > 0 && len(found) <= maxFlagSuggestions {
			slices.Sort(found)
			return found
		}
	}
	return nil
}

// isOneEditAway reports whether a and b differ at most by one missing or replaced letter, or by two swapped letters.
func isOneEditAway(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}
