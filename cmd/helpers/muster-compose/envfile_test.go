package main

import (
	"maps"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"github.com/muster/muster/internal/textfile/textfiletest"
)

func TestEnvFileInEveryForm(t *testing.T) {
	decodeEnvFiles()
	for format, want := range map[string]string{"": "é 1", "raw": "é $EARLIER"} {
		for name, form := range textfiletest.Forms("A=é\nB=$EARLIER\n") {
			vars := map[string]string{"EARLIER": "1"}
			err := dotenv.ParseWithFormat(strings.NewReader(form), "app.env", vars, func(string) (string, bool) { return "", false }, format)
			if got := vars["A"] + " " + vars["B"]; got != want || err != nil {
				t.Errorf("format %q, %s: got %q, %v", format, name, got, err)
			}
		}
	}
}

func TestEnvFileAfterAnEarlierFile(t *testing.T) {
	const special = "a'b\"c\\n $D ${E}\n#"
	lookup := func(name string) (string, bool) { return "project", name == "P" }
	for text, changes := range map[string]map[string]string{
		"":                                 nil,
		"# A=comment":                      nil,
		"export B=$A":                      {"B": "old"},
		"A=$A:new\nB=$A":                   {"A": "old:new", "B": "old:new"},
		"B=$P":                             {"B": "project"},
		"A\nP\n":                           {"P": "project"},
		"B=$S\nC=${EMPTY-unset}${U-unset}": {"B": special, "C": "unset"},
	} {
		got := map[string]string{"A": "old", "P": "old", "S": special, "EMPTY": "", "not a name": "kept"}
		want := maps.Clone(got)
		maps.Copy(want, changes)
		if err := parseDotEnv([]byte(text), got, lookup); err != nil || !maps.Equal(got, want) {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
	err := parseDotEnv([]byte("A=1\nB C=2\n"), map[string]string{"S": special}, lookup)
	if err == nil || !strings.HasPrefix(err.Error(), "line 2:") {
		t.Errorf("an invalid second line: got %v", err)
	}
}
