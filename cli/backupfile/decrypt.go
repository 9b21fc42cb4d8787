package backupfile

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/backup"
)

const (
	ageMagic = "age-encryption.org/"
	// maxWorkFactor is the highest scrypt work factor accepted, which limits memory use to 1 GiB. age
	// writes files with a factor of 18.
	maxWorkFactor = 20
)

// Decryption holds the flags that specify how to decrypt a backup.
type Decryption struct {
	identityFiles  []string
	passphraseFile string
}

// AddFlags defines --identity-file and --passphrase-file. --identity-file is age's --identity, renamed because muster
// already has a global --identity flag.
func (d *Decryption) AddFlags(set *pflag.FlagSet) {
	flags.Repeatable(flags.Var(set, "identity-file", "i", "file with the age private key that decrypts the backup", fileName, flags.Append(&d.identityFiles)))
	flags.Var(set, "passphrase-file", "", "file with the passphrase of the backup, or - for standard input", fileName, flags.Into(&d.passphraseFile))
}

// Open returns the archive in the named backup file, which may be [Stdio]. If the file needs a
// passphrase and no flag provides one, Open prompts on the terminal. Without flags it also accepts
// an archive that age has already decrypted.
//
// Corruption is detected only while reading the archive and is returned as a read error.
func (d *Decryption) Open(ctx context.Context, env *command.Env, name string) (io.ReadCloser, error) {
	if name == Stdio && (d.passphraseFile == Stdio || slices.Contains(d.identityFiles, Stdio)) {
		return nil, command.Misusef("cannot read both the backup and its key or passphrase from standard input: specify a file for one of them")
	}
	if name == Stdio && env.AtTerminal() {
		return nil, command.Misusef("standard input is a terminal: specify the backup file, or redirect it")
	}
	f, err := open(env, name)
	if err != nil {
		return nil, command.Misusef("backup %s: %w", name, err)
	}
	archive, err := d.Decrypt(ctx, env, f)
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{archive, f}, nil
}

// Decrypt is like [Decryption.Open] for the content of a backup file.
func (d *Decryption) Decrypt(ctx context.Context, env *command.Env, content io.Reader) (io.Reader, error) {
	file := bufio.NewReader(content)
	start, err := file.Peek(len(ageMagic))
	switch plain := strings.HasPrefix(string(start), backup.Magic); {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case plain && (len(d.identityFiles) > 0 || d.passphraseFile != ""):
		// Reject an unencrypted file if the user provided a key or a passphrase. That user relies on decryption to
		// authenticate the backup.
		return nil, command.Misusef("the backup is not encrypted: if you decrypted it yourself, omit the key and passphrase")
	case plain:
		return file, nil
	case string(start) != ageMagic:
		return nil, command.Misusef("this is not a backup of a muster cluster: it is not in age's binary format")
	}
	var rejection error
	archive, err := age.Decrypt(file, identityFunc(func(stanzas []*age.Stanza) (fileKey []byte, _ error) {
		if len(stanzas) > 0 && stanzas[0].Type == "scrypt" {
			fileKey, rejection = d.unwrapWithPassphrase(ctx, env, stanzas)
		} else {
			fileKey, rejection = d.unwrapWithKeys(env, stanzas)
		}
		return fileKey, rejection
	}))
	switch {
	case rejection != nil:
		return nil, rejection
	case err != nil:
		return nil, wrapCorrupt(err)
	}
	return decryptReader{archive}, nil
}

// identityFunc adapts a function to age.Identity. The function can inspect the file's header to determine whether a key
// or a passphrase is required.
type identityFunc func([]*age.Stanza) (fileKey []byte, err error)

// Unwrap implements age.Identity.
func (f identityFunc) Unwrap(stanzas []*age.Stanza) ([]byte, error) { return f(stanzas) }

func (d *Decryption) unwrapWithPassphrase(ctx context.Context, env *command.Env, stanzas []*age.Stanza) ([]byte, error) {
	if d.passphraseFile == "" && (len(d.identityFiles) > 0 || !env.AtTerminal()) {
		return nil, command.Misusef("the backup is encrypted with a passphrase: specify --passphrase-file, or type it at a terminal")
	}
	passphrase, undecoded, err := readPassphrase(ctx, env, d.passphraseFile)
	if err != nil {
		return nil, err
	}
	for _, candidate := range slices.Compact([]string{passphrase, undecoded}) {
		id, err := age.NewScryptIdentity(candidate)
		if err != nil {
			return nil, err
		}
		id.SetMaxWorkFactor(maxWorkFactor)
		if fileKey, err := id.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
			return fileKey, wrapCorrupt(err)
		}
	}
	return nil, errors.New("the passphrase does not decrypt the backup")
}

func (d *Decryption) unwrapWithKeys(env *command.Env, stanzas []*age.Stanza) ([]byte, error) {
	if len(d.identityFiles) == 0 {
		return nil, command.Misusef("the backup is encrypted to a public key: specify the private key file with --identity-file")
	}
	for _, name := range d.identityFiles {
		content, err := ReadKeyFile(env, "identity-file", name)
		if err != nil {
			return nil, err
		}
		ids, err := age.ParseIdentities(strings.NewReader(content))
		if err != nil {
			return nil, command.Misusef("--identity-file %s must contain age private keys (AGE-SECRET-KEY-...): %w", name, err)
		}
		for _, id := range ids {
			if fileKey, err := id.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
				return fileKey, wrapCorrupt(err)
			}
		}
	}
	return nil, fmt.Errorf("no key in %s decrypts the backup", strings.Join(d.identityFiles, ", "))
}

// wrapCorrupt converts an age error to a user-facing error. File system errors are returned unchanged.
func wrapCorrupt(err error) error {
	if _, system := errors.AsType[*fs.PathError](err); err == nil || system {
		return err
	}
	// Do not wrap err. age's errors may wrap io.EOF, which a reader would treat as the end of the stream.
	return errors.New("the backup is corrupt or truncated: " + err.Error())
}

type decryptReader struct{ io.Reader }

// Read implements io.Reader.
func (e decryptReader) Read(p []byte) (int, error) {
	n, err := e.Reader.Read(p)
	if err == io.EOF { // only an unwrapped io.EOF ends the stream
		return n, err
	}
	return n, wrapCorrupt(err)
}
