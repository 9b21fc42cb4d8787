package backupfile_test

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/textfile/textfiletest"
	"github.com/muster/muster/proto/backup"
)

const archive = backup.Magic + "and so on"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func encrypt(recipients ...age.Recipient) string {
	var file bytes.Buffer
	must(0, backup.Encrypt(&file, recipients, func(w io.Writer) error {
		_, err := io.WriteString(w, archive)
		return err
	}))
	return file.String()
}

// inDirWith runs the test in a directory with these files.
func inDirWith(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, content := range files {
		must(0, os.WriteFile(name, []byte(content), 0o600))
	}
}

func parse(addFlags func(*pflag.FlagSet), line string) []string {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	addFlags(set)
	must(0, set.Parse(strings.Fields(line)))
	return set.Args()
}

func TestOpen(t *testing.T) {
	key, other := must(age.GenerateX25519Identity()), must(age.GenerateX25519Identity())
	scrypt := must(age.NewScryptRecipient("open sesame"))
	scrypt.SetWorkFactor(2)
	marked := must(age.NewScryptRecipient("\ufeffopen sesame"))
	marked.SetWorkFactor(2)
	keyed, worded := encrypt(key.Recipient()), encrypt(scrypt)
	inDirWith(t, map[string]string{
		"key16": textfiletest.Forms(key.String() + "\n")["UTF-16LE"], "words16": textfiletest.Forms("open sesame\n")["UTF-16LE"],
		"marked": encrypt(marked), "mark": "\ufeffopen sesame\n",
		"keyed": keyed, "worded": worded, "plain": archive, "cut": keyed[:len(keyed)-1], "header": keyed[:40],
		"costly": strings.Replace(worded, " 2\n", " 22\n", 1),
		"key":    "# a comment\n" + key.String() + "\n", "other": other.String(), "words": "open sesame\r\n", "empty": "",
	})
	for _, c := range []struct{ line, stdin, wantErr string }{
		{"keyed -i other -i key", "", ""},
		{"keyed -i -", key.String(), ""},
		{"- -i key", keyed, ""},
		{"worded --passphrase-file words", "", ""},
		{"worded --passphrase-file -", "open sesame", ""},
		{"keyed -i key16", "", ""},
		{"worded --passphrase-file words16", "", ""},
		{"worded --passphrase-file mark", "", ""},
		{"marked --passphrase-file mark", "", ""},
		{"-", archive, ""},
		{"keyed", "", "specify the private key file with --identity-file"},
		{"keyed -i other", "", "no key in other decrypts"},
		{"keyed -i words", "", "must contain age private keys"},
		{"keyed -i missing", "", "--identity-file missing: no such file"},
		{"worded", "open sesame", "specify --passphrase-file"},
		{"worded --passphrase-file other", "", "the passphrase does not decrypt"},
		{"worded --passphrase-file empty", "", "the passphrase is empty"},
		{"worded --passphrase-file key", "", "several lines"},
		{"costly --passphrase-file words", "", "work factor too large"},
		{"- --passphrase-file -", worded, "cannot read both"},
		{"plain --passphrase-file words", "", "not encrypted"},
		{"cut -i key", "", "corrupt or truncated"},
		{"header -i key", "", "corrupt or truncated"},
		{"empty", "", "not a backup"},
		{"missing", "", "backup missing: no such file"},
		{".", "", "is a directory"},
	} {
		var d backupfile.Decryption
		var got []byte
		name := parse(d.AddFlags, c.line)[0]
		r, err := d.Open(t.Context(), &command.Env{In: strings.NewReader(c.stdin)}, name)
		if err == nil {
			got, err = io.ReadAll(r)
			r.Close()
		}
		if c.wantErr == "" && (err != nil || string(got) != archive) || c.wantErr != "" && (err == nil || !strings.Contains(err.Error(), c.wantErr)) {
			t.Errorf("%s: got %q, %v; want %q", c.line, got, err, c.wantErr)
		}
	}
}

func TestEncryption(t *testing.T) {
	key := must(age.GenerateX25519Identity())
	public := key.Recipient().String()
	inDirWith(t, map[string]string{"keys": "# ours\n\n" + public + "\r\n", "private": key.String(), "empty": "# none\n"})
	for _, c := range []struct {
		line       string
		recipients int
		wantErr    string
	}{
		{"-R keys -r " + public, 2, ""},
		{"--passphrase-file -", 1, ""},
		{"", 0, "always encrypted"},
		{"-R keys --passphrase-file -", 0, "not both"},
		{"-R private", 0, "is a private key"},
		{"-R keys -R empty", 0, "contains no keys"},
	} {
		var e backupfile.Encryption
		parse(e.AddFlags, c.line)
		got, err := e.Recipients(t.Context(), &command.Env{In: strings.NewReader("open sesame\n")})
		if len(got) != c.recipients || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%q: %d recipients, %v; want %d, %q", c.line, len(got), err, c.recipients, c.wantErr)
		}
	}
}
