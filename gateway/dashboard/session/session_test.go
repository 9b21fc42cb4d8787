package session

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st Store
		oldest := st.Issue(Admin)
		for range limit - 2 {
			st.Issue(Admin)
		}
		once, late := st.Issue(Operator), st.Issue(Admin)
		time.Sleep(TokenLifetime - time.Second)
		if s := st.Redeem(once); s == nil || s.Role != Operator || s.HasCSRF(s.ID) || !s.HasCSRF(s.CSRF) {
			t.Fatalf("the session is %+v", s)
		}
		for name, secret := range map[string]string{"used": once, "displaced": oldest, "empty": ""} {
			if st.Redeem(secret) != nil {
				t.Errorf("the %s token started a session, want it rejected", name)
			}
		}
		time.Sleep(time.Second)
		if st.Redeem(late) != nil {
			t.Error("an expired token starts a session")
		}
	})
}

func valid(ctx context.Context, st *Store, s *Session) bool {
	return st.Use(ctx, s.ID, func(context.Context, *Session) {})
}

func TestIdleSessionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st Store
		s := st.Redeem(st.Issue(Viewer))
		for _, idle := range []time.Duration{IdleTimeout - 1, IdleTimeout - 1, IdleTimeout} {
			time.Sleep(idle)
			if got := valid(t.Context(), &st, s); got != (idle < IdleTimeout) {
				t.Errorf("valid after %s: %t", idle, got)
			}
		}
	})
}

func TestRequestsEndWithTheirSession(t *testing.T) {
	for name, end := range map[string]func(*Store, *Session){
		"signed out": func(st *Store, s *Session) { st.End(s.ID) },
		"too old":    func(*Store, *Session) { time.Sleep(Lifetime / 2) },
		"displaced": func(st *Store, _ *Session) {
			for range limit {
				st.Redeem(st.Issue(Viewer))
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var st Store
			s := st.Redeem(st.Issue(Viewer))
			var cause error
			st.Use(t.Context(), s.ID, func(ctx context.Context, _ *Session) {
				time.Sleep(Lifetime / 2)
				if ctx.Err() != nil || !valid(ctx, &st, s) {
					t.Errorf("%s: a session with a request in progress counts as idle", name)
				}
				end(&st, s)
				synctest.Wait()
				cause = context.Cause(ctx)
			})
			if !errors.Is(cause, ErrEnded) || valid(t.Context(), &st, s) {
				t.Errorf("%s: the session is still active (%v)", name, cause)
			}
		})
	}
}

func TestUserEvictsOnlyOwnSessions(t *testing.T) {
	var st Store
	other, first := st.StartUser("bob", "b", Admin), st.StartUser("eve", "e", Viewer)
	for range limit {
		st.StartUser("eve", "e", Viewer)
	}
	if st.index(other.ID) < 0 || st.index(first.ID) >= 0 {
		t.Error("want bob's session kept and eve's first session evicted")
	}
}
