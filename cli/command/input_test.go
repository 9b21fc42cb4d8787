package command

import (
	"strings"
	"testing"

	"github.com/muster/muster/internal/textfile/textfiletest"
)

func TestInputInEveryForm(t *testing.T) {
	for name, form := range textfiletest.Forms("key\n") {
		if got, err := ReadTextInput(&Env{In: strings.NewReader(form)}, "-", 100); string(got) != "key\n" {
			t.Errorf("ReadTextInput, %s: got %q, %v", name, got, err)
		}
		if got, err := ReadInput(&Env{In: strings.NewReader(form)}, "-", 100); string(got) != form {
			t.Errorf("ReadInput, %s: got %q, %v, want the input unchanged", name, got, err)
		}
		if got, err := ReadSecret(t.Context(), &Env{In: strings.NewReader(form)}, ""); got != "key" {
			t.Errorf("ReadSecret, %s: got %q, %v", name, got, err)
		}
	}
}
