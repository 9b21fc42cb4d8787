package backupfile

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/textfile"
)

// Stdio is the file name that means standard input or output.
const Stdio = "-"

// maxKeyFile is the maximum size of a key or passphrase file, in bytes.
const maxKeyFile = 1 << 20

// fileName is the kind for flags that take a file name.
var fileName = flags.Kind[string]{Name: "file", Parse: flags.Name.Parse}

// Path resolves a user-supplied file name against env.Dir.
func Path(env *command.Env, name string) string {
	if env.Dir == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(env.Dir, name)
}

// open opens a file, or standard input. Its error does not repeat the name.
func open(env *command.Env, name string) (io.ReadCloser, error) {
	if name == Stdio {
		return io.NopCloser(env.In), nil
	}
	f, err := os.Open(Path(env, name))
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	return f, nil
}

// ReadKeyFile returns the text of the file specified by a flag.
func ReadKeyFile(env *command.Env, flag, name string) (string, error) {
	content, err := readUndecoded(env, flag, name)
	return string(textfile.Decode([]byte(content))), err
}

func readUndecoded(env *command.Env, flag, name string) (string, error) {
	f, err := open(env, name)
	if err != nil {
		return "", command.Misusef("--%s %s: %w", flag, name, err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxKeyFile+1))
	switch {
	case err != nil:
		return "", command.Misusef("--%s %s: %w", flag, name, err)
	case len(data) > maxKeyFile:
		return "", command.Misusef("--%s %s is longer than 1 MiB", flag, name)
	}
	return string(data), nil
}

// promptsForPassphrase reports whether the passphrase is read from the terminal. file is the value of
// --passphrase-file.
func promptsForPassphrase(env *command.Env, file string) bool {
	return file == "" || file == Stdio && env.AtTerminal()
}

// readPassphrase returns the single line in file, or prompts for it if promptsForPassphrase is true. The second result,
// undecoded, is the same line in the file's own encoding and with its byte order mark. Backups of state format 2 were
// encrypted with that form of the passphrase.
func readPassphrase(ctx context.Context, env *command.Env, file string) (passphrase, undecoded string, err error) {
	if promptsForPassphrase(env, file) {
		undecoded, err = command.ReadSecret(ctx, env, "Enter passphrase: ")
	} else {
		undecoded, err = readUndecoded(env, "passphrase-file", file)
	}
	passphrase = strings.TrimRight(string(textfile.Decode([]byte(undecoded))), "\r\n")
	switch {
	case err != nil:
		return "", "", err
	case passphrase == "":
		return "", "", command.Misusef("the passphrase is empty")
	case strings.ContainsAny(passphrase, "\r\n"):
		// A multi-line passphrase could not be typed at muster's or age's prompt.
		return "", "", command.Misusef("--passphrase-file %s has several lines: a passphrase is one line", file)
	}
	return passphrase, strings.TrimRight(undecoded, "\r\n"), nil
}
