package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
)

var (
	userPage    = ui.Content{Template: Templates.Named("user"), Load: loadUser}
	accountPage = ui.Content{Template: Templates.Named("user"), Load: loadAccount}
)

// profile is the page of a user.
type profile struct {
	Name string
	// Path is the path prefix of the admin actions. It is empty unless the session may change the user's roles and
	// create its tokens. For a user of an identity provider, the provider controls the roles and the tokens.
	Path string
	// External is set for a user of an identity provider.
	External bool
	// Root is set if the session has no user. Limit is the role of the sign-in link, if that role limits the session.
	Root  bool
	Limit string

	Grants      []grantRow
	Roles       []role
	Trusts      []trustRow
	Credentials credentialTable
	Permissions []permissionRow
	// Verdict is the result of the permission check that the URL requests.
	Verdict ui.Status
}

// DefaultTTL returns the initial value of the field "ttl".
func (profile) DefaultTTL() string { return fmt.Sprintf("%dd", access.DefaultTTL/(24*time.Hour)) }

type grantRow struct{ Grant, Role, Scope, Description string }

type trustRow struct{ Name, Issuer, Claims, TTL, Warning string }

// permissionRow lists the verbs that a user has for one kind of object.
type permissionRow struct {
	Kind       string
	Everywhere []string
	// Scoped lists additional verbs by scope, such as "stack=shop: create, update".
	Scoped []string
}

func findUser(_ context.Context, r *ui.Request) (*ui.Subject, error) {
	return &ui.Subject{Section: "Users", Title: human.Printable(r.Name), Path: userPath(r.Name)}, nil
}

func getUser(ctx context.Context, r *ui.Request) (*clusterpb.User, error) {
	ctx, cancel := context.WithTimeout(ctx, ui.LeaderTimeout)
	defer cancel()
	found, err := users(r).GetUser(ctx, &accesspb.GetUserRequest{Name: r.Name})
	return found.GetUser(), err
}

func whoAmI(ctx context.Context, r *ui.Request) (*accesspb.WhoAmIResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, ui.LeaderTimeout)
	defer cancel()
	return users(r).WhoAmI(ctx, &accesspb.WhoAmIRequest{})
}

func loadUser(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	u, err := getUser(ctx, r)
	if err != nil {
		return nil, err
	}
	describeUser(r, s, u)
	s.Actions = userActions(r, u)
	p := profileOf(r, u)
	p.Credentials = credentialsOf(ctx, r, u, s.Path+"/revoke")
	p.Verdict, err = checkAccess(ctx, r, u.GetName())
	return p, err
}

func loadAccount(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	self, err := whoAmI(ctx, r)
	if err != nil {
		return nil, err
	}
	u := self.GetUser()
	if r.Link < session.Admin { // hide the account's details, because they belong to the creator of the sign-in link
		return profile{Root: u == nil, Limit: r.Link.String()}, nil
	}
	p := profile{Root: true}
	if u != nil {
		describeUser(r, s, u)
		s.Facts = append([]ui.Fact{ui.Plain("User", u.GetName())}, s.Facts...)
		p = profileOf(r, u)
		p.Credentials = credentialsOf(ctx, r, u, "/account/revoke")
	}
	p.Permissions = permissionsOf(r.User)
	p.Verdict, err = checkAccess(ctx, r, "")
	return p, err
}

func describeUser(r *ui.Request, s *ui.Subject, u *clusterpb.User) {
	s.Status = userStatus(u)
	s.Facts = []ui.Fact{
		ui.Plain("Created", ui.Ago(u.GetCreatedAt())),
		ui.Plain("Identity provider", human.Printable(u.GetIdentity().GetIssuer())),
		ui.Plain("Subject", human.Printable(u.GetIdentity().GetSubject())),
		ui.Plain("Groups", human.Printable(strings.Join(u.GetIdentity().GetGroups(), ", "))),
	}
	if r.Allows("GET", "/audit") {
		s.Facts = append(s.Facts,
			ui.Fact{Name: "Activity", Value: ui.Link{Text: "Calls by this user", Path: "/audit?user=" + url.QueryEscape(u.GetName())}},
			ui.Fact{Name: "History", Value: ui.Link{Text: "Changes to this user", Path: "/audit?object=" + url.QueryEscape("user/"+u.GetName())}})
	}
}

func userActions(r *ui.Request, u *clusterpb.User) []ui.Action {
	path, name := userPath(u.GetName()), u.GetName()
	if name == r.User.GetName() {
		name += " (your own account)"
	}
	affected := fmt.Sprintf("valid credentials: %d; roles: %s", len(validCredentials(u)), cmp.Or(access.FormatGrants(u), "none"))
	toggle := ui.Action{Label: "Enable", Path: path + "/enable"}
	if !u.GetDisabled() {
		toggle = ui.Action{Label: "Disable", Path: path + "/disable", Confirm: fmt.Sprintf(
			"Disable user %s?\nIts sessions end, and its credentials are rejected until it is enabled (%s).", name, affected)}
	}
	remove := ui.Action{Label: "Remove", Path: path + "/remove", Field: "version", Value: fmt.Sprint(u.GetVersion()), Destructive: true, Confirm: fmt.Sprintf(
		"Remove user %s?\nIts credentials are revoked and its roles are deleted (%s). This cannot be undone.", name, affected)}
	if u.GetIdentity() != nil {
		remove.Confirm += " The user can still log in through the identity provider; disable it to prevent that."
	}
	return []ui.Action{toggle, remove}
}

func profileOf(r *ui.Request, u *clusterpb.User) profile {
	p := profile{Name: u.GetName(), External: u.GetIdentity() != nil, Roles: roles(), Permissions: permissionsOf(u)}
	if r.Admin && !p.External {
		p.Path = userPath(u.GetName())
	}
	for _, g := range u.GetGrants() {
		p.Grants = append(p.Grants, grantRow{access.FormatGrant(g), access.RoleName(g.GetRole()), scopeOf(g), human.Role(g.GetRole())})
	}
	for _, t := range u.GetTrusts() {
		p.Trusts = append(p.Trusts, trustRow{t.GetName(), t.GetIssuer(), trust.FormatClaims(t), trust.TTL(t).String(), trust.Warning(t)})
	}
	return p
}

// scopeOf returns the scope of a grant, or "" if the grant covers the whole cluster.
func scopeOf(g *clusterpb.Grant) string {
	_, scope, _ := strings.Cut(access.FormatGrant(g), ",")
	return scope
}

// permissionsOf evaluates every permission with the rules of "auth can-i".
func permissionsOf(u *clusterpb.User) (rows []permissionRow) {
	all := access.Verbs(access.Admin)
	for _, kind := range slices.Sorted(maps.Keys(all)) {
		row, byScope := permissionRow{Kind: kind}, make(map[string][]string)
		for _, verb := range all[kind] {
			p, _ := access.ParsePermission(verb, kind) // Verbs returns only valid pairs
			if access.AllowsAll(u, p) {
				row.Everywhere = append(row.Everywhere, verb)
				continue
			}
			for _, g := range u.GetGrants() {
				scope := scopeOf(g)
				if appliesInScope(g, p, kind) && !slices.Contains(byScope[scope], verb) {
					byScope[scope] = append(byScope[scope], verb)
				}
			}
		}
		for _, scope := range slices.Sorted(maps.Keys(byScope)) {
			row.Scoped = append(row.Scoped, scope+": "+strings.Join(byScope[scope], ", "))
		}
		if len(row.Everywhere)+len(row.Scoped) > 0 {
			rows = append(rows, row)
		}
	}
	return rows
}

// appliesInScope reports whether a grant has a permission for some object of a kind. Not every scope can cover a stack
// or an image. For those two kinds, the function takes a name from the scope and checks the object with that name. This
// works for a name pattern too, because a pattern matches itself.
func appliesInScope(g *clusterpb.Grant, p access.Permission, kind string) bool {
	u := &clusterpb.User{Grants: []*clusterpb.Grant{g}}
	switch kind {
	case event.Stack:
		return access.Allows(u, p, access.Stack(g.GetStack()))
	case event.Image:
		return access.Allows(u, p, access.Object{Kind: kind, Name: cmp.Or(g.GetNamePattern(), g.GetStack())})
	}
	return access.Check(u, p) == nil
}

// checkAccess evaluates the parameter "can", which has the arguments of "auth can-i". If user is empty, it checks the
// caller.
func checkAccess(ctx context.Context, r *ui.Request, user string) (ui.Status, error) {
	words := strings.Fields(r.Param("can"))
	if len(words) == 0 {
		return ui.Status{}, nil
	}
	kind, name, named := strings.Cut(words[len(words)-1], "/")
	if len(words) != 2 || named && name == "" {
		return ui.Status{}, errtext.Invalidf("action %.64q: use VERB KIND or VERB KIND/NAME, such as deploy stack/shop", r.Param("can"))
	}
	result, err := users(r).CheckAccess(ctx, &accesspb.CheckAccessRequest{Verb: words[0], Kind: kind, Name: name, User: user})
	switch {
	case err != nil:
		return ui.Status{}, err
	case result.GetAllowed():
		return ui.Status{Text: "Allowed.", Tone: ui.Good}, nil
	}
	return ui.Status{Text: "Not allowed: " + human.Printable(strings.TrimPrefix(result.GetReason(), "permission denied: ")), Tone: ui.Bad}, nil
}
