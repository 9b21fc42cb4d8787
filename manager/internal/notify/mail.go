package notify

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"os"
	"strings"

	"github.com/wneessen/go-mail"

	"github.com/muster/muster/internal/finding/receiver"
)

// sendMail submits one message to an SMTP server.
func (n *Notifier) sendMail(ctx context.Context, rawURL string, m message) error {
	to, err := receiver.ParseMail(rawURL)
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(to.Addr)
	client, err := mail.NewClient(host, n.mailOptions(ctx, to, &tls.Config{ServerName: host, RootCAs: n.roots})...)
	if err != nil {
		return redactMail(ctx, err)
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil {
		return redactMail(ctx, err)
	}
	// The message has been accepted or rejected by then, so a failed QUIT must not cause a retry.
	defer func() { _ = client.CloseWithSMTPClient(session) }()
	return redactMail(ctx, client.SendWithSMTPClient(session, toMail(m, to)))
}

// mailOptions returns the options of a client whose connection is closed when ctx is done.
func (n *Notifier) mailOptions(ctx context.Context, to receiver.Mail, config *tls.Config) []mail.Option {
	dial := func(context.Context, string, string) (net.Conn, error) {
		conn, err := n.cfg.Connect(ctx, to.Addr)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		if to.Security == receiver.ImplicitTLS {
			return tls.Client(conn, config), nil
		}
		return conn, nil
	}
	options := []mail.Option{mail.WithDialContextFunc(dial), mail.WithTLSConfig(config), mail.WithTimeout(mailTimeout), mail.WithoutRset()}
	if to.Security != receiver.StartTLS {
		options = append(options, mail.WithTLSPolicy(mail.NoTLS))
	}
	if to.User != "" {
		// Servers also offer challenges that they cannot verify, because they store only the password's hash.
		login := mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin)
		options = append(options, login, mail.WithUsername(to.User), mail.WithPassword(to.Password))
	}
	return options
}

func toMail(m message, to receiver.Mail) *mail.Msg {
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	msg.FromMailAddress(to.From)
	msg.ToMailAddress(to.To...)
	msg.Subject("[muster] " + strings.ReplaceAll(m.title(), "=?", "= ?")) // a reader would decode an RFC 2047 word
	msg.SetGenHeader("Auto-Submitted", "auto-generated")                  // RFC 3834: no automatic replies
	msg.SetBodyString(mail.TypeTextPlain, m.body(maxMailBody))
	return msg
}

// redactMail replaces an error with a fixed text, because a server's reply may quote the login. err may be nil.
func redactMail(ctx context.Context, err error) error {
	reply, isReply := errors.AsType[*textproto.Error](err)
	rejection, isRejection := errors.AsType[*mail.SendError](err)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("no response within %s; many hosting providers block outgoing SMTP ports", mailTimeout)
	case isReply && reply.Code/10 == 53:
		return fmt.Errorf("SMTP %d: the server rejects the login", reply.Code)
	case isReply:
		return fmt.Errorf("SMTP %d: the server rejects the connection", reply.Code)
	case isRejection && rejection.ErrorCode() != 0:
		return fmt.Errorf("SMTP %d: the server rejects %s", rejection.ErrorCode(), rejectedPart(rejection))
	// The library has no error values for these two cases.
	case strings.Contains(err.Error(), "does not support STARTTLS"):
		return errors.New("the server does not offer STARTTLS")
	case strings.Contains(err.Error(), "does not support SMTP AUTH"):
		return errors.New("the server does not offer a login")
	}
	return redact(err, "SMTP")
}

func rejectedPart(err *mail.SendError) string {
	switch err.Reason {
	case mail.ErrSMTPMailFrom:
		return "the sender"
	case mail.ErrSMTPRcptTo:
		return "a recipient"
	default:
		return "the message"
	}
}
