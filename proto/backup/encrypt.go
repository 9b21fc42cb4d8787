package backup

import (
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
)

// maxRecipients limits the public keys that a backup is encrypted to, because a post-quantum key takes 2 KB.
const maxRecipients = 20

// ParseRecipients parses 1 to 20 age public keys, which must be all X25519 or all post-quantum.
// Errors are of kind InvalidArgument and never contain a private key.
func ParseRecipients(keys []string) ([]age.Recipient, error) {
	if len(keys) == 0 || len(keys) > maxRecipients {
		return nil, errtext.Invalidf("%d recipients: a backup is encrypted to between 1 and %d public keys", len(keys), maxRecipients)
	}
	var recipients []age.Recipient
	for _, key := range keys {
		r, err := parseRecipient(key)
		if err != nil {
			return nil, err
		}
		if postQuantum(key) != postQuantum(keys[0]) {
			return nil, errtext.Invalidf("post-quantum recipients (age1pq1...) cannot be mixed with others")
		}
		recipients = append(recipients, r)
	}
	// Some keys parse but cannot be used for encryption, such as low-order points.
	if _, err := age.Encrypt(io.Discard, recipients...); err != nil {
		return nil, errtext.Invalidf("the recipients cannot be used: %v", err)
	}
	return recipients, nil
}

func postQuantum(key string) bool { return strings.HasPrefix(key, "age1pq1") }

func parseRecipient(key string) (r age.Recipient, err error) {
	switch {
	case strings.Contains(strings.ToUpper(key), "AGE-SECRET-KEY-"):
		return nil, errtext.Invalidf("a recipient is a private key: use its public key, which begins with age1")
	case postQuantum(key):
		r, err = age.ParseHybridRecipient(key)
	default:
		r, err = age.ParseX25519Recipient(key)
	}
	if err != nil {
		return nil, errtext.Invalidf(`recipient %s is not an age public key (age1...): create one with "muster swarm backup keygen"`, text.Quote(key))
	}
	return r, nil
}

// Encrypt encrypts the output of write. If write fails, the file is left truncated, so that age
// rejects it.
func Encrypt(to io.Writer, recipients []age.Recipient, write func(io.Writer) error) error {
	w, err := age.Encrypt(to, recipients...)
	if err != nil {
		return fmt.Errorf("encrypt the backup: %w", err)
	}
	if err := write(w); err != nil {
		return err
	}
	return w.Close()
}
