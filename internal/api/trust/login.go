package trust

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The reasons of the errors after which a job's client tries again. They are part of the API and never change.
const (
	// ReasonUsed means that the ID token is valid and matches a trust, but was used for an earlier login.
	ReasonUsed = "ID_TOKEN_USED"
	// ReasonIssuerDown means that a request from the leader to the issuer has failed, and may succeed later.
	ReasonIssuerDown = "ISSUER_DOWN"
)

// maxUsedTokens limits the used tokens of one user that are still valid.
const maxUsedTokens = 1024

// CheckUnused rejects a token that was used for a login, as any user.
func (t Token) CheckUnused(c *clusterpb.Cluster, users iter.Seq[*clusterpb.User]) error {
	isSame := func(used *clusterpb.UsedToken) bool { return bytes.Equal(used.GetDigest(), t.used.GetDigest()) }
	isUsed := slices.ContainsFunc(c.GetUsedTokens(), isSame)
	for u := range users {
		isUsed = isUsed || slices.ContainsFunc(u.GetUsedTokens(), isSame)
	}
	if isUsed {
		return rejectf("this ID token has already been used: log in once per job, and run later commands with the same context")
	}
	return nil
}

// Login returns the user to store after a login. The record of the token outlasts a revocation of the credential.
func (t Token) Login(match Candidate, credentialID string, now time.Time) (*clusterpb.User, error) {
	switch {
	case match.User.GetDisabled():
		return nil, rejectf("user %s is disabled", match.User.GetName())
	case !now.Before(t.used.GetStaleAt().AsTime()): // since the verification, so the record of its use may be gone
		return nil, rejectf("the ID token has expired")
	}
	name := match.Trust.GetName()
	login := &clusterpb.Credential{Id: credentialID, Kind: clusterpb.Credential_KIND_TOKEN, Description: "trust " + name, Trust: name, CiJob: t.Job()}
	u, err := access.WithCredential(match.User, login, TTL(match.Trust), now)
	if err != nil {
		return nil, err
	}
	u.UsedTokens = slices.DeleteFunc(u.GetUsedTokens(), func(used *clusterpb.UsedToken) bool { return !now.Before(used.GetStaleAt().AsTime()) })
	if len(u.GetUsedTokens()) >= maxUsedTokens {
		return nil, fmt.Errorf("user %s has used %d ID tokens that are still valid: try again later, or spread the jobs over more users: %w",
			u.GetName(), maxUsedTokens, errdefs.ErrFailedPrecondition)
	}
	u.UsedTokens = append(u.UsedTokens, t.used)
	return u, nil
}

// CheckLogin returns Unauthenticated if a credential is a job's login that has expired, or whose trust is disabled.
func CheckLogin(u *clusterpb.User, credentialID string, now time.Time) error {
	login := access.Credential(u, credentialID)
	i := indexOfTrust(u, login.GetTrust())
	if i < 0 {
		return nil
	}
	if t := u.GetTrusts()[i]; isDisabled(t) {
		return rejectf("the login of user %s has ended, because %s", u.GetName(), Warning(t))
	}
	if access.Expired(login, now) {
		return rejectf("the login of user %s expired on %s: log in with a new ID token, or have an admin raise the --ttl of trust %s",
			u.GetName(), login.GetExpiresAt().AsTime().Format(time.RFC3339), login.GetTrust())
	}
	return nil
}
