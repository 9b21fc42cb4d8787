package retention

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	nodepb "github.com/muster/muster/proto/node/v1"
)

var backupName = lazyregexp.New(`^[a-zA-Z0-9][\w.-]{0,127}$`)

// ValidateName checks the name that a user gives to a backup.
func ValidateName(name string) error {
	switch {
	case !backupName.MatchString(name):
		return errtext.Invalidf("backup name %s: use 1 to 128 letters, digits, hyphens, underscores and dots, starting with a letter or digit", text.Quote(name))
	case strings.Trim(name, "0123456789abcdef") == "":
		return errtext.Invalidf("backup name %s could be the start of an ID: include a character other than 0 to 9 and a to f", text.Quote(name))
	}
	return nil
}

// Matches reports whether ref is a backup's name, or a prefix of its ID.
func Matches(b *nodepb.RepositoryBackup, ref string) bool {
	return strings.HasPrefix(b.GetId(), ref) || b.GetName() == ref
}

// AreAttempts reports whether all backups have a name and belong to one copy. A node stores such duplicates if it has to
// repeat the backup of a group.
func AreAttempts(list []*nodepb.RepositoryBackup, name string) bool {
	return !slices.ContainsFunc(list, func(b *nodepb.RepositoryBackup) bool {
		return b.GetName() != name || b.GetSeries() != list[0].GetSeries()
	})
}
