package receiver

import (
	"net/url"
	"strconv"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
)

// Telegram is the content of a URL of the Bot API's method sendMessage.
type Telegram struct {
	// Server is the URL up to the token.
	Server, Token string
	// Chat is a chat's ID, or a channel's @NAME.
	Chat string
	// Topic is the ID of a topic in a forum, or 0.
	Topic int
}

var (
	telegramPath = lazyregexp.New(`^(.*)/bot([0-9]+:[-\w]+)(?i:/sendMessage|/)?$`)
	telegramChat = lazyregexp.New(`^(-?[0-9]+|@\w+)$`)
)

// ParseTelegram reads the URL of a receiver of Telegram messages.
func ParseTelegram(rawURL string) (t Telegram, _ error) {
	malformed := errtext.Invalidf("a Telegram URL must have the form https://api.telegram.org/botTOKEN/sendMessage?chat_id=ID[&message_thread_id=ID]")
	u, err := url.Parse(rawURL)
	if err != nil {
		return t, malformed
	}
	path := telegramPath().FindStringSubmatch(u.Path)
	query, ok := parseQuery(u.RawQuery, "chat_id", "message_thread_id")
	if path == nil || !ok || len(query["chat_id"]) != 1 || !telegramChat.MatchString(query.Get("chat_id")) {
		return t, malformed
	}
	if query.Has("message_thread_id") {
		if t.Topic, err = strconv.Atoi(query.Get("message_thread_id")); err != nil || t.Topic <= 0 {
			return t, malformed
		}
	}
	server := url.URL{Scheme: u.Scheme, User: u.User, Host: u.Host, Path: path[1]}
	t.Server, t.Token, t.Chat = server.String(), path[2], query.Get("chat_id")
	return t, nil
}
