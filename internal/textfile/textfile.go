// Package textfile decodes the text files that users supply, so that a file gives the same result however
// an editor or shell saved it. Windows PowerShell, for example, writes UTF-16 with CRLF line ends.
//
// The content of a secret or config is data, not text, and must not be decoded.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxSize is the size limit of [Read], in bytes.
const MaxSize = 16 << 20

const byteOrderMark = "\ufeff"

// Read returns the content of a file, decoded with [Decode].
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, MaxSize+1))
	if len(data) > MaxSize {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, MaxSize>>20)
	}
	return Decode(data), err
}

// Decode converts UTF-16 to UTF-8, removes byte order marks at the start, and converts line ends to LF. It keeps bytes
// that it cannot decode, because in some formats such bytes are harmless inside a comment. [Check] reports them.
func Decode(data []byte) []byte {
	if decoded, ok := fromUTF16(data); ok {
		data = decoded
	}
	for bytes.HasPrefix(data, []byte(byteOrderMark)) {
		data = data[len(byteOrderMark):]
	}
	if endsLinesWithCR(data) {
		return bytes.ReplaceAll(bytes.TrimSuffix(data, []byte("\n")), []byte("\r"), []byte("\n"))
	}
	return bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
}

// endsLinesWithCR reports whether a file separates its lines with a bare CR. Such a file may still end in an LF that an
// editor has appended. In any other file, a CR within a line is data.
func endsLinesWithCR(data []byte) bool {
	data = bytes.TrimSuffix(data, []byte("\n"))
	return bytes.Contains(data, []byte("\r")) && !bytes.Contains(data, []byte("\n"))
}

// fromUTF16 decodes data if it is valid UTF-16 that starts with a byte order mark or two ASCII characters.
func fromUTF16(data []byte) (decoded []byte, ok bool) {
	order := byteOrder(data)
	if order == nil || len(data)%2 != 0 {
		return nil, false
	}
	for ; len(data) > 0; data = data[2:] {
		r := rune(order.Uint16(data))
		if utf16.IsSurrogate(r) && len(data) >= 4 {
			data = data[2:]
			if r = utf16.DecodeRune(r, rune(order.Uint16(data))); r == utf8.RuneError {
				return nil, false
			}
		}
		if r == 0 || utf16.IsSurrogate(r) { // the data is UTF-32, or it ends within a surrogate pair
			return nil, false
		}
		decoded = utf8.AppendRune(decoded, r)
	}
	return decoded, true
}

func byteOrder(data []byte) binary.ByteOrder {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(data) >= 2 && order.Uint16(data) == 0xfeff ||
			len(data) >= 4 && order.Uint16(data) < utf8.RuneSelf && order.Uint16(data[2:]) < utf8.RuneSelf {
			return order
		}
	}
	return nil
}

// ErrEncoding describes a line that [InvalidLine] has found.
var ErrEncoding = errors.New("must be text in UTF-8; save the file as UTF-8")

// InvalidLine returns the number of the first invalid line, or 0 if all lines are valid. A line is invalid if it
// contains a null byte or is not UTF-8.
func InvalidLine(decoded []byte) int {
	n := 0
	for line := range bytes.Lines(decoded) {
		if n++; !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return n
		}
	}
	return 0
}

// Check returns an error that names the first invalid line of the named file, if it has one.
func Check(name string, decoded []byte) error {
	if n := InvalidLine(decoded); n != 0 {
		return fmt.Errorf("%s:%d: %w", name, n, ErrEncoding)
	}
	return nil
}

// RequirePlain returns an error if a file is in UTF-16 or has CR line ends. Call it before passing the path to a
// library that opens the file itself and would misread such a file. RequirePlain ignores an unreadable file, and a file
// that can be read only once, such as a pipe.
func RequirePlain(path string) error {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > MaxSize {
		return nil //nolint:nilerr // the library reports it
	}
	data, _ := os.ReadFile(path)
	switch {
	case byteOrder(data) != nil:
		return fmt.Errorf("%s is encoded in UTF-16; save it as UTF-8", path)
	case endsLinesWithCR(bytes.TrimRight(data, "\r\n")):
		return fmt.Errorf("%s has CR line ends; save it with LF or CRLF", path)
	}
	return nil
}
