package kuberbac

import (
	"strings"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
)

const namespaceGroupPrefix = "system:serviceaccounts:"

// Account identifies a service account.
type Account struct{ Namespace, Name string }

// ParseAccount is the inverse of [Account.String].
func ParseAccount(user string) (a Account, ok bool) {
	rest, ok := strings.CutPrefix(user, kubename.AccountPrefix)
	a.Namespace, a.Name, _ = strings.Cut(rest, ":")
	return a, ok && a.Namespace != "" && a.Name != ""
}

// IsPodCredential reports whether a credential's ID is the ID of a task. The name alone does not identify a caller as a
// service account, because a user can have such a name too.
func IsPodCredential(credentialID string) bool { return id.Valid(credentialID) }

// AccountOf returns the service account that u represents, if u's credential is a pod's.
func AccountOf(u *clusterpb.User) (Account, bool) {
	a, ok := ParseAccount(u.GetName())
	return a, ok && len(u.GetCredentials()) == 1 && IsPodCredential(u.GetCredentials()[0].GetId())
}

// String returns the account's user name.
func (a Account) String() string { return kubename.AccountPrefix + a.Namespace + ":" + a.Name }

// Groups returns the groups that the account belongs to.
func (a Account) Groups() []string {
	return []string{"system:serviceaccounts", namespaceGroupPrefix + a.Namespace, "system:authenticated"}
}

func (a Account) subject() subject { return subject{Kind: "User", Name: a.String()} }
