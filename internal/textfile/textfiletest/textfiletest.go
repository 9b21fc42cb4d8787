// Package textfiletest saves a text in the ways that editors and shells do.
package textfiletest

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// Forms returns a text in each encoding, keyed by the encoding's name. The input must have LF line ends.
func Forms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"plain": text, "BOM": "\ufeff" + text, "CRLF": crlf, "CR": strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16LE":             toUTF16(binary.LittleEndian, "\ufeff"+crlf),
		"UTF-16BE":             toUTF16(binary.BigEndian, "\ufeff"+text),
		"UTF-16LE without BOM": toUTF16(binary.LittleEndian, crlf),
	}
}

func toUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// Each runs a subtest for each of the [Forms] of text, with the path of a file in that form.
func Each(t *testing.T, text string, test func(t *testing.T, path string)) {
	t.Helper()
	for name, content := range Forms(text) {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			test(t, path)
		})
	}
}
