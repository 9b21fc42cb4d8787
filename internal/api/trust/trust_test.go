package trust

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/userkey"
)

const (
	github   = "https://token.actions.githubusercontent.com"
	circleCI = "https://oidc.circleci.com"
)

func newTrust(issuer, claims string) *clusterpb.Trust {
	t := &clusterpb.Trust{Name: "main", Issuer: issuer, Claims: make(map[string]string)}
	for pair := range strings.FieldsSeq(claims) {
		name, value, _ := strings.Cut(pair, "=")
		t.Claims[name] = value
	}
	return t
}

func newToken(t *testing.T, now time.Time, claims string) Token {
	t.Helper()
	token, err := ParseToken(fmt.Appendf(nil, `{"iat":%d,"exp":%d,%s}`, now.Unix(), now.Add(time.Hour).Unix(), claims), now)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestAddRejectsBroadTrusts(t *testing.T) {
	const ok = "<nil>"
	for _, test := range []struct{ issuer, claims, want string }{
		{github, "repository_id=1 ref=refs/heads/main", ok},
		{github, "repository_owner_id=1", ok},
		{github, "", "repository_id or repository_owner_id"},
		{github, "ref=refs/heads/main", "repository_id or"},
		{github, "repository=acme/shop", "repository_id or"},
		{github, "repository_id=", "a name and a value"},
		{github, "repository_id=*", "match exactly"},
		{github, "repository_id=1 aud=x", "cluster's ID"},
		{"https://Token.Actions.GitHubUserContent.com.:443/", "actor=a", "repository_id or"},
		{"https://www.gitlab.com/x/..", "user_login=a", "project_id or"},
		{"https://\uff47itlab.com", "user_login=a", "ASCII"},
		{"https://a@gitlab.com", "project_id=1", "credentials"},
		{"http://git.example.com", "project_id=1", "https URL"},
		{"https://git.example.com", "ref=main ref_protected=true", "every project"},
		{"https://git.example.com", "user_access_level=owner runner_id=1", "every project"},
		{"https://git.example.com", "job_workflow_ref=acme/ci/deploy.yml@main", "every project"},
		{"https://git.example.com", "", "every project"},
		{"https://git.example.com", "ref=main sub=a", ok},
		{circleCI, "oidc.circleci.com/vcs-ref=refs/heads/main", "project-id or oidc.circleci.com/org-id"},
		{circleCI + "/org/..", "oidc.circleci.com/vcs-origin=github.com/acme/shop", "project-id or"},
		{circleCI, "oidc.circleci.com/project-id=1 oidc.circleci.com/vcs-ref=refs/heads/main", ok},
		{circleCI + "/org/1", "oidc.circleci.com/vcs-ref=refs/heads/main oidc.circleci.com/ssh-rerun=false", "every project"},
		{circleCI + "/org/1", "oidc.circleci.com/vcs-origin=github.com/acme/shop", ok},
		{"https://oidc.vercel.com/", "project=web", "project_id or owner_id"},
		{"https://oidc.vercel.com/acme", "project=web", ok},
		{"https://codeberg.org/api/actions", "actor=a", "sub or repository"},
		{"https://codeberg.org/api/actions", "repository=acme/shop", ok},
		{"https://identity.depot.dev", "actor=a", "org_id"},
		{"https://token.builds.bitrise.io", "repository_slug=shop", "app_slug"},
		{"https://scalr.io", "scalr_run_phase=apply", "scalr_account_id"},
		{"https://api.pulumi.com/oidc", "env=prod", "sub or org"},
		{"https://oidc.deno.com", "app_slug=shop", "app_id or org_id"},
		{"https://oidc.modal.com", "app_name=shop", "workspace_id"},
	} {
		if _, err := Add(&clusterpb.User{Name: "ci"}, newTrust(test.issuer, test.claims)); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s %s: %v, want %s", test.issuer, test.claims, err, test.want)
		}
	}
}

func TestAddReportsItsOwnCALimit(t *testing.T) {
	for _, ca := range []string{"not PEM", strings.Repeat("x", maxCA+1)} {
		trust := newTrust(github, "repository_id=1")
		trust.Ca = []byte(ca)
		if _, err := Add(&clusterpb.User{Name: "ci"}, trust); !strings.Contains(fmt.Sprint(err), "PEM format, at most 8 KiB") {
			t.Errorf("a CA of %d bytes: %v", len(ca), err)
		}
	}
}

func TestClaimsAreComparedAsText(t *testing.T) {
	token := newToken(t, time.Now(), `"id":9007199254740993,"on":true,"list":["a"],"none":null,"a.io":{"b":{"c":"d"}},"x.io/y":"[z]"`)
	for name, want := range map[string]string{
		"id": "9007199254740993", "on": "true", "list": "", "none": "", "a.io": "", "a.io/b/c": "d", "x.io/y": "[z]", "on/x": "", "missing": "",
	} {
		if got := token.claims.text(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestMatch(t *testing.T) {
	candidates := Candidates(slices.Values([]*clusterpb.User{
		{Name: "prod", Trusts: []*clusterpb.Trust{newTrust(github, "repository_id=1 ref=main")}},
		{Name: "stage", Trusts: []*clusterpb.Trust{newTrust(github, "repository_id=1 environment=stage")}},
	}), github)
	const stranger = `no trust matches the ID token: its claim "repository_id" is "2"`
	for _, test := range []struct{ claims, user, want string }{
		{`"repository_id":1,"ref":"main"`, "", "prod<nil>"},
		{`"repository_id":"1","ref":"main","environment":"stage"`, "", "one of prod, stage"},
		{`"repository_id":"1","ref":"main","environment":"stage"`, "stage", "stage<nil>"},
		{`"repository_id":"1","ref":"dev"`, "", `claim "ref" is "dev"`},
		{`"repository_id":"1","ref":"main"`, "stage", `claim "environment" is missing`},
		{`"repository_id":"1","ref":"main"`, "nobody", "no trust of the requested user"},
		{`"repository_id":"2","ref":"main"`, "prod", stranger},
		{`"repository_id":"2","ref":"dev"`, "prod", stranger},
		{`"repository_id":"2","ref":"main"`, "nobody", stranger},
	} {
		match, err := newToken(t, time.Now(), test.claims).Match(candidates, test.user)
		if got := match.User.GetName() + fmt.Sprint(err); !strings.Contains(got, test.want) {
			t.Errorf("%s as %q: %s, want %s", test.claims, test.user, got, test.want)
		}
	}
}

func TestStoredTrustWithoutACustomerAdmitsNobody(t *testing.T) {
	const branch = "oidc.circleci.com/vcs-ref=main"
	wide := Candidate{&clusterpb.User{Name: "wide"}, newTrust(circleCI, branch)}
	narrow := Candidate{&clusterpb.User{Name: "narrow"}, newTrust(circleCI, branch+" oidc.circleci.com/org-id=1")}
	ofOneOrg := Candidate{&clusterpb.User{Name: "org"}, newTrust(circleCI+"/org/1", branch)}
	token := newToken(t, time.Now(), `"oidc.circleci.com/vcs-ref":"main","oidc.circleci.com/org-id":"1"`)
	for want, candidates := range map[string][]Candidate{
		"the trust is disabled: all customers of oidc.circleci.com": {wide},
		"narrow<nil>": {wide, narrow},
		"org<nil>":    {ofOneOrg},
	} {
		match, err := token.Match(candidates, "")
		if got := match.User.GetName() + fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// An upgrade must not stop a pipeline whose trust selects one customer in another way than a new trust must.
func TestStoredTrustWithAnotherSelectiveClaimKeepsWorking(t *testing.T) {
	for _, test := range []struct{ issuer, claim string }{
		{circleCI, "sub"}, {circleCI, "oidc.circleci.com/vcs-origin"}, {"https://identity.depot.dev", "repository"},
	} {
		stored, now := newTrust(test.issuer, "ref=main "+test.claim+"=acme"), time.Now()
		token := newToken(t, now, `"ref":"main","`+test.claim+`":"acme"`)
		match, err := token.Match([]Candidate{{&clusterpb.User{Name: "ci", Trusts: []*clusterpb.Trust{stored}}, stored}}, "")
		if err != nil {
			t.Fatalf("%v: %v", test, err)
		}
		id := userkey.NewToken().ID()
		u, err := token.Login(match, id, now)
		if err != nil || CheckLogin(u, id, now) != nil {
			t.Errorf("%v: %v, then %v", test, err, CheckLogin(u, id, now))
		}
		if warning := Warning(stored); !strings.HasPrefix(warning, "the trust works, but may admit other customers") {
			t.Errorf("%v: warning %q", test, warning)
		}
	}
}

func TestLoginsAreLimitedAndPruned(t *testing.T) {
	now := time.Unix(1e9, 0)
	match := Candidate{&clusterpb.User{Name: "ci"}, newTrust(github, "repository_id=1")}
	login := func(n int) (*clusterpb.User, error) {
		return newToken(t, now, fmt.Sprintf(`"n":%d`, n)).Login(match, userkey.NewToken().ID(), now)
	}
	for n := range 256 {
		u, err := login(n)
		if err != nil {
			t.Fatal(err)
		}
		match.User = u
	}
	if _, err := login(256); !strings.Contains(fmt.Sprint(err), "256 CI logins") {
		t.Errorf("one login too many: %v", err)
	}
	now = now.Add(time.Hour)
	if u, err := login(257); err != nil || len(u.GetCredentials()) != 1 || len(u.GetUsedTokens()) != 1 {
		t.Errorf("after an hour: %v, %v", u, err)
	}
}
