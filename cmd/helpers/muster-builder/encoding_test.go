package main

import "testing"

func TestToUTF8(t *testing.T) {
	for _, saved := range []string{"a\n", "\xff\xfea\x00\n\x00", "\xfe\xff\x00a\x00\n", "a\x00\n\x00", "\x00a\x00\n"} {
		if got, err := toUTF8([]byte(saved)); err != nil || string(got) != "a\n" {
			t.Errorf("%q: got %q, %v", saved, got, err)
		}
	}
}
