package auth

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/oidc"
)

// providerView holds the provider's settings with defaults applied.
type providerView struct {
	Issuer, ClientID, CA       string
	Scopes                     []string
	UsernameClaim, GroupsClaim string
	TTL                        string
	ClientSecret               string `json:",omitempty"`
	// Groups maps each group to its roles.
	Groups map[string][]string
}

func newInspectCommand(env *command.Env) *cobra.Command {
	cmd := noun.Inspect[controlpb.ClusterServiceClient, providerView]{
		Connect: command.Client(env, controlpb.NewClusterServiceClient),
		Get:     getProvider,
		Shape:   func(v providerView) any { return v },
		Pretty:  pretty,
	}.Command(env, &cobra.Command{Use: "inspect [OPTIONS]", Short: "Show the provider and the roles of its groups", Args: command.NoArgs})
	inspect := cmd.RunE
	// The generic inspect command needs an object name. Pass a placeholder, because a cluster has only one provider.
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return inspect(cmd, []string{"provider"}) }
	return cmd
}

func getProvider(ctx context.Context, cluster controlpb.ClusterServiceClient, _ string) (v providerView, _ error) {
	r, err := cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return v, err
	}
	o := r.GetCluster().GetSpec().GetOidc()
	if o == nil {
		return v, oidc.ErrNoProvider
	}
	v = providerView{
		Issuer: o.GetIssuer(), ClientID: o.GetClientId(), CA: string(o.GetCa()), Scopes: oidc.Scopes(o),
		ClientSecret:  o.GetClientSecret(),
		UsernameClaim: oidc.UsernameClaim(o), GroupsClaim: oidc.GroupsClaim(o), TTL: oidc.TTL(o).String(), Groups: make(map[string][]string),
	}
	for _, g := range o.GetGroups() {
		v.Groups[g.GetGroup()] = append(v.Groups[g.GetGroup()], access.FormatGrant(g.GetGrant()))
	}
	return v, nil
}

func pretty(w io.Writer, v providerView, _ time.Time) {
	ca := "custom"
	if v.CA == "" {
		ca = "system roots"
	}
	line := render.Fields(w)
	line("Issuer", v.Issuer)
	line("Client ID", v.ClientID)
	if v.ClientSecret != "" {
		line("Client secret", v.ClientSecret)
	}
	line("CA", ca)
	line("Scopes", strings.Join(v.Scopes, " "))
	line("Username claim", v.UsernameClaim)
	line("Groups claim", v.GroupsClaim)
	line("Login TTL", v.TTL)
	for _, group := range slices.Sorted(maps.Keys(v.Groups)) {
		line("Group", group+": "+strings.Join(v.Groups[group], " "))
	}
}
