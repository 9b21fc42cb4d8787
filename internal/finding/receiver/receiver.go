// Package receiver contains the rules for the receivers of notifications. No error quotes its input, because a URL is
// a secret, and a name may be a misplaced URL.
package receiver

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// MaxURL is the length limit of a URL, in bytes.
	MaxURL = 4096
	// minHeartbeat limits the rate of raft writes, because each heartbeat is one.
	minHeartbeat = 5 * time.Second
	// minNtfyHeartbeat leaves about 200 of the 250 daily messages of ntfy.sh's free plan to findings.
	minNtfyHeartbeat = 30 * time.Minute
)

var validName = lazyregexp.New(`^[a-zA-Z0-9][-_.a-zA-Z0-9]{0,62}$`)

// Validate rejects an invalid receiver.
func Validate(spec *clusterpb.ReceiverSpec, rawURL string) error {
	if h := spec.GetHeartbeat(); h != nil && h.AsDuration() < minHeartbeat {
		return errtext.Invalidf("the heartbeat interval must be at least %s", minHeartbeat)
	}
	return cmp.Or(ValidateName(spec.GetName()), validateURL(rawURL, Format(spec, rawURL)))
}

// ValidateName rejects an invalid name.
func ValidateName(name string) error {
	if !validName.MatchString(name) {
		return errtext.Invalidf("a receiver's name must be 1 to 63 letters, digits, hyphens, underscores and dots, starting with a letter or digit")
	}
	return nil
}

func validateURL(raw string, format clusterpb.ReceiverSpec_Format) error {
	switch {
	case raw == "":
		return errtext.Invalidf("the URL is empty")
	case len(raw) > MaxURL:
		return errtext.Invalidf("the URL is longer than %d bytes", MaxURL)
	case !utf8.ValidString(raw) || strings.ContainsFunc(raw, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }):
		return errtext.Invalidf("the URL must be one line of text without spaces")
	case strings.Contains(raw, "#"):
		return errtext.Invalidf(`the part of the URL after "#" would not be sent: remove it, or write "#" as %%23`)
	case format == clusterpb.ReceiverSpec_FORMAT_EMAIL:
		_, err := ParseMail(raw)
		return err
	}
	return validateHTTP(raw, format)
}

func validateHTTP(raw string, format clusterpb.ReceiverSpec_Format) error {
	switch u, err := url.Parse(raw); {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || !hasHost(u):
		return errtext.Invalidf("the URL must have the form http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH], with special characters percent-encoded")
	case format == clusterpb.ReceiverSpec_FORMAT_NTFY && strings.Trim(u.Path, "/") == "":
		return errtext.Invalidf("an ntfy URL must end with the topic, as in https://ntfy.sh/TOPIC")
	case format == clusterpb.ReceiverSpec_FORMAT_TELEGRAM:
		_, err := ParseTelegram(raw)
		return err
	}
	return nil
}

func hasHost(u *url.URL) bool { return u.Hostname() != "" && isPort(cmp.Or(u.Port(), "80")) }

// parseQuery reads a query that may have only the given keys.
func parseQuery(raw string, keys ...string) (query url.Values, ok bool) {
	query, err := url.ParseQuery(raw)
	for key := range query {
		if !slices.Contains(keys, key) {
			return nil, false
		}
	}
	return query, err == nil
}

func isPort(s string) bool {
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n > 0
}

// Format returns the format of a receiver's messages.
func Format(spec *clusterpb.ReceiverSpec, rawURL string) clusterpb.ReceiverSpec_Format {
	return cmp.Or(spec.GetFormat(), formatOf(rawURL))
}

func formatOf(rawURL string) clusterpb.ReceiverSpec_Format {
	if scheme, _, _ := strings.Cut(rawURL, "://"); isMailScheme(strings.ToLower(scheme)) {
		return clusterpb.ReceiverSpec_FORMAT_EMAIL
	}
	switch hostOf(rawURL) {
	case "hooks.slack.com":
		return clusterpb.ReceiverSpec_FORMAT_SLACK
	case "ntfy.sh":
		return clusterpb.ReceiverSpec_FORMAT_NTFY
	case "discord.com", "ptb.discord.com", "canary.discord.com", "discordapp.com", "ptb.discordapp.com", "canary.discordapp.com":
		return clusterpb.ReceiverSpec_FORMAT_DISCORD
	case "api.telegram.org":
		// A URL with a fixed text works with the format JSON.
		if hasText := strings.Contains(rawURL, "?text=") || strings.Contains(rawURL, "&text="); !hasText {
			return clusterpb.ReceiverSpec_FORMAT_TELEGRAM
		}
	}
	return clusterpb.ReceiverSpec_FORMAT_JSON
}

// Heartbeat returns the interval at which heartbeats are sent, or nil if there are none.
func Heartbeat(spec *clusterpb.ReceiverSpec, rawURL string) *durationpb.Duration {
	if h := spec.GetHeartbeat(); h != nil && h.AsDuration() < minNtfyHeartbeat && hostOf(rawURL) == "ntfy.sh" {
		return durationpb.New(minNtfyHeartbeat)
	}
	return spec.GetHeartbeat()
}

func hostOf(rawURL string) string {
	u, err := url.Parse(rawURL)
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Hostname())
}
