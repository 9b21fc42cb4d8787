package receiver

import (
	"cmp"
	"net"
	"net/mail"
	"net/url"
	"strings"

	"github.com/muster/muster/internal/errtext"
)

// MailSecurity is how the connection to an SMTP server is protected.
type MailSecurity int

const (
	// StartTLS requires the server to upgrade the connection.
	StartTLS MailSecurity = iota
	// ImplicitTLS starts with a TLS handshake.
	ImplicitTLS
	// NoTLS is for a relay that needs no login.
	NoTLS
)

// Mail is the content of an SMTP URL.
type Mail struct {
	// Addr is HOST:PORT.
	Addr           string
	Security       MailSecurity
	User, Password string
	From           *mail.Address
	To             []*mail.Address
}

const mailForm = "smtp[s]://[USER:PASSWORD@]HOST[:PORT]?from=ADDRESS&to=ADDRESS[,ADDRESS...][&tls=off]"

func isMailScheme(scheme string) bool { return scheme == "smtp" || scheme == "smtps" }

// ParseMail reads the URL of a receiver of mail.
func ParseMail(rawURL string) (m Mail, _ error) {
	malformed := errtext.Invalidf("the URL must have the form %s, with special characters percent-encoded", mailForm)
	u, err := url.Parse(rawURL)
	if err != nil || !isMailScheme(u.Scheme) || !hasHost(u) || strings.Trim(u.Path, "/") != "" {
		return m, malformed
	}
	// A plus sign is part of an address, and not a space.
	query, ok := parseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B"), "from", "to", "tls")
	if !ok {
		return m, malformed
	}
	m.User = u.User.Username()
	m.Password, _ = u.User.Password()
	port := "587"
	switch {
	case u.Scheme == "smtps" && !query.Has("tls"):
		m.Security, port = ImplicitTLS, "465"
	case u.Scheme == "smtp" && query.Get("tls") == "off":
		m.Security, port = NoTLS, "25"
	case query.Has("tls"):
		return m, malformed
	}
	m.Addr = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	if m.From, err = mail.ParseAddress(cmp.Or(query.Get("from"), m.User)); err != nil {
		return m, errtext.Invalidf("the URL needs the sender's address, as in from=muster@example.com")
	}
	if m.To, err = mail.ParseAddressList(strings.Join(query["to"], ",")); err != nil || len(m.To) == 0 {
		return m, errtext.Invalidf("the URL needs the recipients' addresses, as in to=ops@example.com")
	}
	return m, m.checkLogin()
}

func (m Mail) checkLogin() error {
	switch {
	case (m.User == "") != (m.Password == ""):
		return errtext.Invalidf("an SMTP login needs both a user and a password")
	case m.Security == NoTLS && m.User != "":
		return errtext.Invalidf("with tls=off, the password would be sent unencrypted: remove either")
	}
	return nil
}
