package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/atomicfile"
)

func newKeygenCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "keygen FILE",
		Short: "Make a key pair for backups",
		Long: "Write a new private key of age to FILE and its public key to FILE.pub, and print the public key. " +
			"Keep the private key away from the cluster: only restoring and inspecting need it. No daemon is needed, and no file is ever replaced.",
		Args:              command.ExactArgs(1),
		ValidArgsFunction: completeFiles,
		RunE:              func(_ *cobra.Command, args []string) error { return runKeygen(env, args[0]) },
	}
}

func runKeygen(env *command.Env, name string) error {
	if name == "" || name == backupfile.Stdio {
		return command.Misusef("%q is no file: a private key is not printed", name)
	}
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return err
	}
	create := func(name, format string, args ...any) error {
		return writeError(name, atomicfile.CreateFunc(backupfile.Path(env, name), func(w io.Writer) error {
			_, err := fmt.Fprintf(w, format, args...)
			return err
		}))
	}
	// The file format matches age-keygen's.
	if err := create(name, "# created: %s\n# public key: %s\n%s\n", env.Now().UTC().Format(time.RFC3339), key.Recipient(), key); err != nil {
		return err
	}
	if err := create(name+".pub", "%s\n", key.Recipient()); err != nil {
		// Remove the private key, or it could be mistaken for the pair of another public key.
		return errors.Join(err, os.Remove(backupfile.Path(env, name)))
	}
	fmt.Fprintln(env.Out, key.Recipient())
	return nil
}

func completeFiles(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}
