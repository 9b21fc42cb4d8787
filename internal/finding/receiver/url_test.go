package receiver

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestParseMail(t *testing.T) {
	for url, want := range map[string]string{
		"smtp://me@a.test:p%40ss@mail.test?to=ops+muster@a.test,b@a.test": "{mail.test:587 0 me@a.test p@ss <me@a.test> [<ops+muster@a.test> <b@a.test>]}",
		"SMTPS://key:pass@[::1]/?from=m@a.test&to=a@a.test&to=b@a.test":   "{[::1]:465 1 key pass <m@a.test> [<a@a.test> <b@a.test>]}",
		"smtp://relay?tls=off&from=Prod%20%3Cm@a.test%3E&to=root@relay":   `{relay:25 2   "Prod" <m@a.test> [<root@relay>]}`,
	} {
		if got, err := ParseMail(url); fmt.Sprint(got) != want || err != nil {
			t.Errorf("%s: got %v and %v, want %s", url, got, err, want)
		}
	}
}

func TestParseTelegram(t *testing.T) {
	for url, want := range map[string]Telegram{
		"https://api.telegram.org/bot12:a-B_c/sendMessage?chat_id=-100":     {"https://api.telegram.org", "12:a-B_c", "-100", 0},
		"http://bots.test:8081/tg/bot1:a?chat_id=@ops&message_thread_id=17": {"http://bots.test:8081/tg", "1:a", "@ops", 17},
	} {
		if got, err := ParseTelegram(url); got != want || err != nil {
			t.Errorf("%s: got %v and %v, want %v", url, got, err, want)
		}
	}
}

func TestTelegramURLWithAFixedTextKeepsItsFormat(t *testing.T) {
	if got := Format(nil, "https://api.telegram.org/bot1:a/sendMessage?chat_id=1&text=alarm"); got != clusterpb.ReceiverSpec_FORMAT_JSON {
		t.Errorf("the format is %v", got)
	}
}

var badURLs = map[string]string{
	"smtp://u:hunter2@h?to=a@a.test":                                    "sender's address",
	"smtp://u:hunter2@h?from=a@a.test":                                  "recipients' addresses",
	"smtp://u:hunter2@h?from=a@a.test&to=a@a.test%0D%0ABcc:b@a.test":    "recipients' addresses",
	"smtp://u:hunter2@h?from=a@a.test&to=a@a.test&tls=off":              "unencrypted",
	"smtp://hunter2@h?from=a@a.test&to=a@a.test":                        "both a user and a password",
	"smtp://u:hunter2/@h?from=a@a.test&to=a@a.test":                     "percent-encoded",
	"smtp://u:hunter2@h?from=a@a.test&to=a@a.test&cc=b@a.test":          "must have the form smtp",
	"smtps://u:hunter2@h?from=a@a.test&to=a@a.test&tls=off":             "must have the form smtp",
	"https://api.telegram.org/bot1:hunter2/sendMessage":                 "chat_id",
	"https://api.telegram.org/1:hunter2/sendMessage?chat_id=1":          "botTOKEN",
	"https://api.telegram.org/bot1:hunter2/getUpdates?chat_id=1":        "sendMessage",
	"https://api.telegram.org/bot1:hunter2?chat_id=1&parse_mode=HTML":   "must have the form",
	"https://api.telegram.org/bot1:hunter2?chat_id=1&message_thread_id": "must have the form",
}

func TestBadMailAndTelegramURLs(t *testing.T) {
	for url, want := range badURLs {
		got := fmt.Sprint(Validate(&clusterpb.ReceiverSpec{Name: "a"}, url))
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %s, want %q without the secret", url, got, want)
		}
	}
}

func FuzzMailAddressesAreOneLine(f *testing.F) {
	for url := range badURLs {
		f.Add(url)
	}
	f.Add("smtp://h?from=%22a%5C%0A%22@a.test&to=b@a.test")
	f.Fuzz(func(t *testing.T, url string) {
		_, _ = ParseTelegram(url)
		if m, err := ParseMail(url); err == nil && strings.ContainsAny(fmt.Sprint(m.From, m.To), "\r\n") {
			t.Errorf("got %v", m)
		}
	})
}
