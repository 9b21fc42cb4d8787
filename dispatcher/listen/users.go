package listen

import (
	"context"
	"fmt"
	"net"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/proto/call"
)

// maxUsers and maxUsersEach limit concurrent user connections, in total and per user.
const maxUsers, maxUsersEach = 2048, 128

// users receives the connections of peers with a valid credential.
type users struct {
	*protocolListener
	known mtls.Users
	quota *quota.Quota
}

// ForUsers returns the listener for gRPC connections from peers with a valid user credential. Anyone can generate a
// key, so a peer whose key is not a valid credential counts as unauthenticated. Call it once, before Run.
func (l *Listener) ForUsers(known mtls.Users) net.Listener {
	l.users = &users{l.part(), known, quota.New(maxUsers, maxUsersEach)}
	return l.users
}

// admit reports whether a connection is a user's, and counts it.
func (u *users) admit(ctx context.Context, credentialID string, conn *trackedConn) (bool, error) {
	name, valid := u.name(ctx, credentialID)
	if !valid {
		return false, nil
	}
	release, ok := u.quota.Take(name)
	if !ok {
		return true, fmt.Errorf("too many concurrent connections for user %s, or for all users", name)
	}
	conn.then(release)
	return true, nil
}

func (u *users) name(ctx context.Context, credentialID string) (name string, valid bool) {
	p, err := u.known.Authenticate(ctx, call.Principal{Kind: call.Person, CredentialID: credentialID})
	return p.User, err == nil
}
