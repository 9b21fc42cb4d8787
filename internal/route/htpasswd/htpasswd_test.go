package htpasswd

import (
	"strings"
	"testing"
)

// users has the password "secret" in each format, from htpasswd and openssl passwd.
const users = `# the team
bcrypt:$2y$05$aPApxGnpnnf3Cmz.Gr8SM.p3r0GlKwCiGPo0Ee0MefOpl0K5bPYzO
apr1:$apr1$uf6.StZv$owWmLqeLREugVUMu7LACJ/
md5:$1$8PZ0m7rD$C3FR2vkwmeFyyHOntMGnH.:a comment
sha1:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=
sha256:$5$NB1AkzfpEcu4StfL$mmQv4x5u/tql01/uXySr2uBnVodpHKiqvydIa3KEU56
sha512:$6$rounds=1000$esoXxSV3U83WvpWV$.AnXUvXq.qCYFVtQ5XynwV4DmZ0ZfEyqYgklqxbG4AdUDNkjfNJo2wupSq1koFVYGCTDRakExGZrhZcngI6.S0
`

func TestFormats(t *testing.T) {
	var utf16 strings.Builder
	utf16.WriteString("\xff\xfe")
	for _, c := range []byte(users) {
		utf16.Write([]byte{c, 0})
	}
	for _, content := range []string{users, strings.ReplaceAll("\ufeff"+users, "\n", " \r\n\ufeff"), utf16.String()} {
		f, err := Parse([]byte(content))
		if err != nil {
			t.Fatal(err)
		}
		for user := range strings.FieldsSeq("bcrypt apr1 md5 sha1 sha256 sha512") {
			if !f.Match(user, "secret") || f.Match(user, "Secret") || f.Match(user, "") || f.Match(user+"x", "secret") {
				t.Errorf("user %s is not checked correctly", user)
			}
		}
	}
}

func TestInvalidFiles(t *testing.T) {
	const sha1 = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
	for content, want := range map[string]string{
		"":                                      "no users",
		"# nobody\n":                            "no users",
		"hunter2":                               "line 1 is not USER:HASH",
		":" + sha1:                              "line 1 is not USER:HASH",
		"\nann:hunter2":                         "line 2 has no complete",
		"ann:":                                  "line 1 has no complete",
		"ann:" + sha1[:20]:                      "line 1 has no complete",
		"ann:$2y$31$" + strings.Repeat("a", 53): "cost 14 or less",
		"ann:$$apr1$$hunter2$$x":                "single $",
		"ann:" + sha1 + "\nann:" + sha1:         "line 2 repeats a user",
		strings.Repeat("#", MaxSize+1):          "the limit is 64 KiB",
	} {
		if _, err := Parse([]byte(content)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.40q: got %v, want %q", content, err, want)
		}
	}
}

// FuzzParse checks that no accepted file makes the verification panic, or accepts an unknown user.
func FuzzParse(f *testing.F) {
	for line := range strings.Lines(users) {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, content string) {
		if file, err := Parse([]byte(content)); err == nil && file.Match("no:user", "secret") {
			t.Errorf("%q accepts an unknown user", content)
		}
	})
}
