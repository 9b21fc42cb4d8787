package main

import (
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
