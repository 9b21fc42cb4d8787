package receiver

import (
	"fmt"
	"strings"
	"testing"
)

func TestValidateURL(t *testing.T) {
	for url, want := range map[string]string{
		"":                                      "is empty",
		"https://chat.test/hook?channel=#ops":   "as %23",
		"https://user:12#34@chat.test/hook":     "as %23",
		"https://chat.test/hook?channel=%23ops": "<nil>",
	} {
		if err := validateURL(url, 0); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", url, err, want)
		}
	}
}
