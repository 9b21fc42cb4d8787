package user

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func newInspectCommand(env *command.Env) *cobra.Command {
	return noun.Inspect[userClient, *clusterpb.User]{Connect: connect(env), Get: get, Shape: shape, Pretty: pretty}.Command(env, &cobra.Command{
		Use:   "inspect [OPTIONS] USER [USER...]",
		Short: "Show details of users",
		Args:  command.MinArgs(1),
	})
}

func get(ctx context.Context, users userClient, name string) (*clusterpb.User, error) {
	r, err := users.GetUser(ctx, &accesspb.GetUserRequest{Name: name})
	return r.GetUser(), err
}

type userShape struct {
	Name                 string
	CreatedAt, UpdatedAt time.Time
	Disabled             bool
	Roles                []string
	Credentials          []credentialShape
	Identity             *identityShape `json:",omitempty"`
	Trusts               []trustShape   `json:",omitempty"`
}

type trustShape struct {
	Name, Issuer, CA, TTL string
	Claims                map[string]string
}

type identityShape struct {
	Issuer, Subject string
	Groups          []string
}

type credentialShape struct {
	ID, Kind, Description string
	CreatedAt, ExpiresAt  time.Time
}

func shape(u *clusterpb.User) any {
	s := userShape{
		Name: u.GetName(), CreatedAt: u.GetCreatedAt().AsTime(), UpdatedAt: u.GetUpdatedAt().AsTime(), Disabled: u.GetDisabled(),
		Roles: strings.Fields(access.FormatGrants(u)), Credentials: []credentialShape{},
	}
	if i := u.GetIdentity(); i != nil {
		s.Identity = &identityShape{i.GetIssuer(), i.GetSubject(), i.GetGroups()}
	}
	for _, c := range u.GetCredentials() {
		s.Credentials = append(s.Credentials, credentialShape{
			ID: c.GetId(), Kind: access.CredentialKind(c), Description: c.GetDescription(),
			CreatedAt: c.GetCreatedAt().AsTime(), ExpiresAt: c.GetExpiresAt().AsTime(),
		})
	}
	for _, t := range u.GetTrusts() {
		s.Trusts = append(s.Trusts, trustShape{t.GetName(), t.GetIssuer(), string(t.GetCa()), trust.TTL(t).String(), t.GetClaims()})
	}
	return s
}

func pretty(w io.Writer, u *clusterpb.User, now time.Time) {
	line := render.Fields(w)
	line("Name", u.GetName())
	line("Status", status(u))
	line("Created", human.Ago(u.GetCreatedAt(), now))
	if i := u.GetIdentity(); i != nil {
		line("Account", i.GetSubject()+" at "+i.GetIssuer())
		line("Groups", strings.Join(i.GetGroups(), ", "))
	}
	line("Roles", access.FormatGrants(u))
	for _, t := range u.GetTrusts() {
		line("Trust", trust.Describe(t))
		if warning := trust.Warning(t); warning != "" {
			line("Warning", warning)
		}
	}
	for _, c := range u.GetCredentials() {
		line("Credential", access.DescribeCredential(c))
	}
}
