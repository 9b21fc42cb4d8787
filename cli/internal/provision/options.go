package provision

import (
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/sshconn"
	"github.com/muster/muster/internal/text"
)

// Options are the flags that the commands share.
type Options struct {
	// From is the directory or URL of a release. Empty means this host's installation.
	From string
	// key is the file of the release key, noKey, or empty for the stored keys.
	key string
	// dryRun keeps the client from storing the key.
	dryRun bool
	// user is the account on nodes without the label.
	user string
	// openFirewall is nil if the user has not decided.
	openFirewall *bool
}

// AddFrom declares --from and --release-key.
func (o *Options) AddFrom(fs *pflag.FlagSet, usage string) {
	flags.Var(fs, "from", "", usage, flags.Kind[string]{Name: "directory|url", Parse: func(s string) (string, error) {
		if s == "" {
			return "", errors.New("must be the directory or URL of a release")
		}
		return s, nil
	}}, flags.Into(&o.From))
	key := flags.Kind[string]{Name: "file", Parse: func(s string) (string, error) {
		if s == "" {
			return "", errors.New("must be the file of an OpenPGP public key, or " + noKey)
		}
		return s, nil
	}}
	flags.Var(fs, "release-key", "", "OpenPGP key that must have signed this and later releases, or none to skip the check [$"+keyVariable+"]",
		key, flags.Into(&o.key))
}

// AddUser declares --ssh-user.
func (o *Options) AddUser(fs *pflag.FlagSet) {
	kind := flags.Kind[string]{Name: "user", Parse: func(s string) (string, error) {
		if t, ok := sshconn.Parse(s + "@host"); !ok || t.User != s {
			return "", errors.New("must be a user name")
		}
		return s, nil
	}}
	flags.Var(fs, "ssh-user", "", "account on nodes without the label "+label+" (default the context's user, or root)", kind, flags.Into(&o.user))
}

// AddFirewall declares --open-firewall.
func (o *Options) AddFirewall(fs *pflag.FlagSet) {
	flags.Switch(fs, "open-firewall", "", "configure ufw, firewalld or saved iptables rules without a prompt; =false leaves them unchanged",
		func(on bool) { o.openFirewall = &on })
}

// ParseTargets parses arguments of the form USER@HOST[:PORT] or ssh://[USER@]HOST[:PORT]. A bare word is rejected,
// because it is more likely a mistake than a host. So is a socket's path outside a URL, as in root@192.0.2.1/24.
func ParseTargets(args []string) (targets []sshconn.Target, _ error) {
	seen := make(map[[2]string]bool)
	for _, arg := range args {
		addr, isURL := strings.CutPrefix(arg, "ssh://")
		t, ok := sshconn.Parse(addr)
		if !ok || !isURL && (t.User == "" || t.Socket != "") {
			return nil, command.Misusef("%s: must be USER@HOST[:PORT] or ssh://HOST[:PORT], with an IPv6 address in brackets", text.Quote(arg))
		}
		key := [2]string{t.Host, t.Port}
		if seen[key] {
			return nil, command.Misusef("host %s is specified twice", t.Host)
		}
		seen[key] = true
		targets = append(targets, t)
	}
	return targets, nil
}
