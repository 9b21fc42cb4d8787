package backupfile

import (
	"context"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/backup"
)

// Recipients holds the flags that specify public keys.
type Recipients struct{ keys, files []string }

// AddFlags defines --recipient and --recipients-file, as in age.
func (r *Recipients) AddFlags(fs *pflag.FlagSet) {
	// Keys are parsed later, because a flag error prints the value, which may be a private key.
	key := flags.Kind[string]{Name: "key", Parse: flags.Name.Parse}
	flags.Repeatable(flags.Var(fs, "recipient", "r", "age public key to encrypt to", key, flags.Append(&r.keys)))
	flags.Repeatable(flags.Var(fs, "recipients-file", "R", "file with age public keys, one per line", fileName, flags.Append(&r.files)))
}

// Given reports whether either flag was set.
func (r *Recipients) Given() bool { return len(r.keys)+len(r.files) > 0 }

// Keys returns the keys specified by the flags, without validating them.
func (r *Recipients) Keys(env *command.Env) ([]string, error) {
	if i := slices.IndexFunc(r.keys, func(key string) bool { return strings.HasSuffix(key, ".pub") }); i >= 0 {
		return nil, command.Misusef("--recipient takes a key, not a file: use --recipients-file (-R) for %q", r.keys[i])
	}
	keys := slices.Clone(r.keys)
	for _, name := range r.files {
		content, err := ReadKeyFile(env, "recipients-file", name)
		if err != nil {
			return nil, err
		}
		before := len(keys)
		for line := range strings.Lines(content) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
				keys = append(keys, line)
			}
		}
		if len(keys) == before {
			return nil, command.Misusef("--recipients-file %s contains no keys", name)
		}
	}
	return keys, nil
}

// Encryption holds the flags that specify how to encrypt a new backup.
type Encryption struct {
	recipients     Recipients
	passphraseFile string
}

// AddFlags defines the flags of [Recipients] and --passphrase-file.
func (e *Encryption) AddFlags(fs *pflag.FlagSet) {
	e.recipients.AddFlags(fs)
	flags.Var(fs, "passphrase-file", "", "file with the passphrase to encrypt with, or - for standard input", fileName, flags.Into(&e.passphraseFile))
}

// Check returns an error unless the flags select one encryption method. It does not read files or
// prompt.
func (e *Encryption) Check(env *command.Env) error {
	switch {
	case e.recipients.Given() && e.passphraseFile != "":
		return command.Misusef("a backup is encrypted with a passphrase or to recipients, not both")
	case !e.recipients.Given() && e.passphraseFile == "" && !env.AtTerminal():
		return command.Misusef("a backup is always encrypted: specify --recipient or --passphrase-file, or run this at a terminal")
	}
	return nil
}

// Recipients returns the age recipients to encrypt to. Without flags it prompts twice for a
// passphrase.
func (e *Encryption) Recipients(ctx context.Context, env *command.Env) ([]age.Recipient, error) {
	if err := e.Check(env); err != nil {
		return nil, err
	}
	if e.recipients.Given() {
		keys, err := e.recipients.Keys(env)
		if err != nil {
			return nil, err
		}
		return backup.ParseRecipients(keys)
	}
	passphrase, _, err := readPassphrase(ctx, env, e.passphraseFile)
	if err != nil {
		return nil, err
	}
	if promptsForPassphrase(env, e.passphraseFile) {
		again, err := command.ReadSecret(ctx, env, "Confirm passphrase: ")
		if err != nil {
			return nil, err
		}
		if again != passphrase {
			return nil, command.Misusef("the passphrases do not match")
		}
	}
	r, err := age.NewScryptRecipient(passphrase)
	return []age.Recipient{r}, err
}
