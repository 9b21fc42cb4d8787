package certificates

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/manager/internal/routes"
	"github.com/muster/muster/raftstore/state"
)

// accountLifetime is how long a registration is reused. The time is short because a private CA may lose its accounts.
const accountLifetime = 10 * time.Second

// accounts registers the cluster's ACME account. Concurrent attempts share one registration.
type accounts struct {
	// turn is also held while a session loads the directory. The library does that under a process-wide mutex, whose
	// waiters cannot be canceled.
	turn *semaphore.Weighted

	settings   string
	registered acme.Account
	expires    time.Time
}

func newAccounts() *accounts { return &accounts{turn: semaphore.NewWeighted(1)} }

// directory loads the directory of a session.
func (a *accounts) directory(ctx context.Context, s *session) (acme.Directory, error) {
	if err := a.turn.Acquire(ctx, 1); err != nil {
		return acme.Directory{}, err
	}
	defer a.turn.Release(1)
	return s.GetDirectory(ctx)
}

// login gives a session a registered account for the settings in st.
func (a *accounts) login(ctx context.Context, s *session, st *state.State) error {
	if err := a.turn.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("wait for the ACME directory: %w", err)
	}
	defer a.turn.Release(1)
	_, err := s.GetDirectory(ctx)
	settings := digest(st)
	if err == nil && a.settings == settings && time.Now().Before(a.expires) {
		s.account = a.registered
		return nil
	}
	if err == nil {
		s.account, err = register(ctx, s, st, a.settings != settings)
	}
	if err != nil {
		return describe("register at "+s.Directory, err)
	}
	a.settings, a.registered, a.expires = settings, s.account, time.Now().Add(accountLifetime)
	return nil
}

// register returns the cluster's account, and creates it if necessary. It looks the account up first, because some CAs
// accept the key for external account binding only once.
func register(ctx context.Context, s *session, st *state.State, updateContact bool) (acme.Account, error) {
	settings := st.Cluster().GetSpec().GetAcme()
	account := acme.Account{PrivateKey: parseKey(st.Secrets().GetRouteKeys().GetAccountKey())}
	existing, err := s.GetAccount(ctx, account)
	if email := settings.GetEmail(); email != "" {
		account.Contact = []string{"mailto:" + email}
	}
	switch {
	case err == nil && updateContact && account.Contact != nil:
		account.Location = existing.Location
		_, err = s.UpdateAccount(ctx, account)
		return existing, err
	case !s.isRejection(err):
		return existing, err
	}
	if settings.GetEabSecret() != "" {
		keyID, key, err := routes.ExternalAccount(st)
		if err == nil {
			err = account.SetExternalAccountBinding(ctx, s.Client, acme.EAB{KeyID: keyID, MACKey: key})
		}
		if err != nil {
			return account, err
		}
	}
	account.TermsOfServiceAgreed = true
	account, err = s.NewAccount(ctx, account)
	if problem, ok := errors.AsType[acme.Problem](err); ok && problem.Type == acme.ProblemTypeExternalAccountRequired {
		return account, errors.New("the CA requires external account binding: set --acme-eab-secret")
	}
	return account, err
}
