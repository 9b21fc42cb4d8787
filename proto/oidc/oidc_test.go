package oidc

import (
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func settings(t testing.TB, fields string) *clusterpb.OIDC {
	t.Helper()
	o, given := &clusterpb.OIDC{Issuer: "https://login.example.com/realm", ClientId: "muster"}, new(clusterpb.OIDC)
	if err := prototext.Unmarshal([]byte(fields), given); err != nil {
		t.Fatal(err)
	}
	proto.Merge(o, given)
	return o
}

func TestValidate(t *testing.T) {
	const group = `groups{group:"cn=dev,ou=a b" grant{role:ROLE_VIEWER}}`
	if err := Validate(settings(t, group+`scopes:"groups" token_ttl{seconds:60}`)); err != nil {
		t.Error(err)
	}
	for fields, want := range map[string]string{
		`issuer:"http://login.example.com"`:                  "https URL",
		`issuer:"https://login.example.com?a"`:               "without a query",
		`issuer:"https://me:secret@example.com"`:             `"example.com": its URL must not contain credentials`,
		`client_id:"a\nb"`:                                   "one line",
		`ca:"text"`:                                          "PEM",
		`scopes:"email groups"`:                              "each scope separately",
		`token_ttl{}`:                                        "1m to 720h",
		`token_ttl{seconds:2592001}`:                         "1m to 720h",
		`groups{grant{role:ROLE_VIEWER}}`:                    `group ""`,
		`groups{group:"a"}`:                                  "use viewer",
		`groups{group:"a" grant{role:ROLE_ADMIN stack:"a"}}`: "cannot have a scope",
		strings.Repeat(group, maxGroups+1):                   "at most 256",
	} {
		if err := Validate(settings(t, fields)); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.100s: %v, want %q", fields, err, want)
		}
	}
}

// TestDigestIsPinned checks that the settings digest never changes. Managers that computed different digests would
// disagree on which users are logged in.
func TestDigestIsPinned(t *testing.T) {
	for fields, want := range map[string]string{
		"":                          "058f5ec224873b39decf93555b20af6c",
		`groups_claim:"r\u00f4les"`: "741ba010981101df750cd0754ad41d5f",
	} {
		if got := digest(settings(t, fields)); got != want {
			t.Errorf("%s: %s, want %s", fields, got, want)
		}
	}
}

// FuzzClaims checks that every user derived from arbitrary claims can be stored and has the provider prefix.
func FuzzClaims(f *testing.F) {
	f.Add(`{"iat":1000,"sub":"1","name":"root","groups":["dev",1,"\u001b"]}`)
	f.Add(`{"iat":1e300,"sub":[],"name":{},"groups":{},"email_verified":[]}`)
	f.Add(`null`)
	o := settings(f, `username_claim:"name" groups{group:"dev" grant{role:ROLE_VIEWER}}`)
	f.Fuzz(func(t *testing.T, payload string) {
		claims, _ := ParseClaims([]byte(payload))
		u, err := claims.User(o, "id", time.Unix(1000, 0))
		if err == nil && (!strings.HasPrefix(u.GetName(), access.ProviderPrefix) || text.Check(u) != nil) {
			t.Errorf("user %v", u)
		}
	})
}
