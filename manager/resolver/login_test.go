package resolver

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/credential"
)

func TestCheckLogin(t *testing.T) {
	// registry starts a registry that challenges with scheme and returns its address.
	registry := func(scheme string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, password, _ := r.BasicAuth()
			switch {
			case r.URL.Path == "/token" && r.FormValue("password") == "right":
				_, _ = fmt.Fprint(w, `{"access_token":"granted"}`)
			case r.Header.Get("Authorization") != "Bearer granted" && password != "right":
				w.Header().Set("WWW-Authenticate", fmt.Sprintf(`%s realm="http://%s/token"`, scheme, r.Host))
				w.WriteHeader(http.StatusUnauthorized)
			}
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	basic, bearer := registry("Basic"), registry("Bearer")
	for _, tc := range []struct {
		address, password string
		want              error
	}{
		{basic, "right", nil},
		{basic, "wrong", errdefs.ErrUnauthenticated},
		{bearer + "/v2/", "right", nil},
		{bearer, "wrong", errdefs.ErrUnauthenticated},
		{"127.0.0.1:1", "right", errdefs.ErrUnavailable},
		{"intranet", "right", errdefs.ErrInvalidArgument},
		{"../etc", "right", errdefs.ErrInvalidArgument},
	} {
		login := credential.Login{Username: "me", Password: tc.password, ServerAddress: tc.address}
		if err := (&Resolver{HostsDir: t.TempDir()}).CheckLogin(t.Context(), login.Header()); !errors.Is(err, tc.want) {
			t.Errorf("%s with the %s password: %v, want %v", tc.address, tc.password, err, tc.want)
		}
	}
}
