package auth

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/convert/flags"
	accesspb "github.com/muster/muster/proto/access/v1"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
	"github.com/muster/muster/proto/userkey"
)

func newLoginCommand(env *command.Env) *cobra.Command {
	var ci ciOptions
	cmd := &cobra.Command{
		Use:   "login [OPTIONS]",
		Short: "Log in through the cluster's identity provider, or as a CI job",
		Long: `Log in through the cluster's identity provider, and store the login in the context.

The command prints a URL and a code. Open the URL in a browser on any host and enter the code.
An admin creates the context with "muster context export --oidc".

With --ci, a CI job logs in with its own ID token instead. The token comes from --id-token-file, $MUSTER_ID_TOKEN or the runner of GitHub or Forgejo. An admin admits the job with "muster user trust add", and creates the context with "muster context export --ci".`,
		Example: `  muster --context prod auth login
  muster --context prod auth login --ci`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case ci.enabled:
				return ci.login(cmd.Context(), env)
			case ci != ciOptions{}:
				return command.Misusef("--user and --id-token-file require --ci")
			}
			return login(cmd.Context(), env)
		},
	}
	fs := cmd.Flags()
	flags.On(fs, &ci.enabled, "ci", "", "log in with the ID token of a CI job")
	flags.Var(fs, "user", "", "user to log in as, if several users trust the job", flags.Name, flags.Into(&ci.user))
	path := flags.Kind[string]{Name: "file", Parse: flags.Text.Parse}
	flags.Var(fs, "id-token-file", "", "file with the ID token, or - for standard input", path, flags.Into(&ci.tokenFile))
	return cmd
}

func login(ctx context.Context, env *command.Env) error {
	old, err := storedContext(env)
	if err != nil {
		return err
	}
	c := old
	c.Credential = contexts.Credential{}
	conn, err := command.Connect(ctx, env, c)
	if err != nil {
		return err
	}
	defer conn.Close()
	logins := oidcpb.NewLoginServiceClient(conn)
	provider, err := logins.GetProvider(ctx, &oidcpb.GetProviderRequest{})
	if err != nil {
		return err
	}
	token := userkey.NewToken()
	idToken, err := deviceFlow(ctx, env, provider, token.ID())
	if err != nil {
		return err
	}
	r, err := logins.Login(ctx, &oidcpb.LoginRequest{IdToken: []byte(idToken), CredentialId: token.ID()})
	if err != nil {
		return err
	}
	c.Credential = contexts.Credential{Token: token.Secret(), User: r.GetUser(), Expires: r.GetExpiresAt().AsTime()}
	if err := env.Contexts().Put(c); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "Logged in as %s until %s.\n", c.User, c.Expires.Format(time.RFC3339))
	if err := revoke(ctx, env, old); err != nil {
		env.Warn("the previous login stays valid until it expires: " + command.Text(err))
	}
	return nil
}

func newLogoutCommand(env *command.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "logout [OPTIONS]",
		Short: "Revoke the context's login and delete it locally",
		Args:  command.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return logout(cmd.Context(), env, force) },
	}
	flags.On(cmd.Flags(), &force, "force", "f", "delete the local login even if it cannot be revoked")
	return cmd
}

func logout(ctx context.Context, env *command.Env, force bool) error {
	c, err := storedContext(env)
	if err != nil {
		return err
	}
	switch err := revoke(ctx, env, c); {
	case err != nil && !force:
		return fmt.Errorf("the login was not revoked (--force deletes it locally anyway): %w", err)
	case err != nil:
		env.Warn("the login stays valid until it expires: " + command.Text(err))
	}
	c.Credential = contexts.Credential{}
	if err := env.Contexts().Put(c); err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "Logged out of context %s.\n", c.Name)
	return nil
}

// storedContext returns the selected context if a login can be stored in it.
func storedContext(env *command.Env) (contexts.Context, error) {
	c, err := env.Selected()
	switch {
	case err != nil:
		return c, err
	case contexts.CheckName(c.Name) != nil || !c.IsTCP():
		return c, command.Misusef(`context %s cannot store a login: import a context that an admin created with "muster context export --oidc" or "--ci"`, c.Name)
	case c.HasCredential() && !c.IsLogin():
		// Do not overwrite the credential with a login, because the context may hold the credential's only copy.
		return c, fmt.Errorf(`context %s has a credential that is not a login: use a context that an admin created with "muster context export --oidc"`, c.Name)
	}
	return c, nil
}

// revoke revokes the context's login. It does nothing if the login is missing or expired.
func revoke(ctx context.Context, env *command.Env, c contexts.Context) error {
	if !c.HasCredential() || env.Now().After(c.Expires) {
		return nil
	}
	token, err := userkey.ParseToken(c.Token)
	if err != nil {
		return err
	}
	conn, err := command.Connect(ctx, env, c)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = accesspb.NewUserServiceClient(conn).RevokeCredential(ctx, &accesspb.RevokeCredentialRequest{Id: token.ID()})
	if errdefs.IsUnauthorized(err) {
		return nil
	}
	return err
}
