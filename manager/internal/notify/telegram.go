package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
	"unicode/utf16"

	"github.com/go-telegram/bot"
	"github.com/go-telegram/bot/models"

	"github.com/muster/muster/internal/finding/receiver"
)

// sendTelegram sends one message as a bot.
func (n *Notifier) sendTelegram(ctx context.Context, rawURL string, m message) (retryAfter time.Duration, _ error) {
	to, err := receiver.ParseTelegram(rawURL)
	if err != nil {
		return 0, err
	}
	client := &telegramClient{notifier: n}
	b, err := bot.New(to.Token, bot.WithServerURL(to.Server), bot.WithSkipGetMe(), bot.WithHTTPClient(sendTimeout, client))
	if err == nil {
		_, err = b.SendMessage(ctx, toTelegram(m, to))
	}
	if limit, ok := errors.AsType[*bot.TooManyRequestsError](err); ok {
		retryAfter = time.Duration(limit.RetryAfter) * time.Second
	}
	switch moved, hasMoved := errors.AsType[*bot.MigrateError](err); {
	case err == nil:
		return 0, nil
	case hasMoved:
		return 0, fmt.Errorf("the group has become a supergroup: add the receiver again with chat_id=%d", moved.MigrateToChatID)
	case errors.Is(err, bot.ErrorUnauthorized):
		return 0, fmt.Errorf("%w: check the bot's token", statusError(client.status))
	case errors.Is(err, bot.ErrorForbidden), errors.Is(err, bot.ErrorBadRequest):
		return 0, fmt.Errorf("%w: check chat_id, and that the bot may write to that chat", statusError(client.status))
	case client.status >= http.StatusMultipleChoices:
		return retryAfter, statusError(client.status)
	}
	return 0, redact(err, "Bot API")
}

// toTelegram marks the whole text as preformatted, so that Telegram finds no mentions, links or commands in it.
func toTelegram(m message, to receiver.Telegram) *bot.SendMessageParams {
	title := m.title()
	text := title + "\n" + m.body(maxBody-len(title))
	return &bot.SendMessageParams{
		ChatID: to.Chat, MessageThreadID: to.Topic, Text: text,
		Entities:            []models.MessageEntity{{Type: models.MessageEntityTypePre, Length: len(utf16.Encode([]rune(text)))}},
		LinkPreviewOptions:  &models.LinkPreviewOptions{IsDisabled: new(true)},
		DisableNotification: m.kind == kindHeartbeat,
	}
}

// telegramClient makes the library's request, limits the response, and keeps its status.
type telegramClient struct {
	notifier *Notifier
	status   int
}

func (c *telegramClient) Do(request *http.Request) (*http.Response, error) {
	const maxResponse = 1 << 20
	response, err := c.notifier.do(request)
	if err == nil {
		c.status = response.StatusCode
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	}
	return response, err
}
