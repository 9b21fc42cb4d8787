package file

import (
	"context"
	"encoding/base64"
	"io/fs"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/configtree"
)

// maxShown is the number of bytes of a config that its page shows.
const maxShown = 64 << 10

// format specifies how the text in a form maps to content. Browsers rewrite the line endings in a textarea, so the
// text alone does not determine them.
type format string

const (
	textLF     format = "lf"
	textCRLF   format = "crlf"
	base64Text format = "base64"
)

// decode returns the content for the text of a form. Its errors never quote the text.
func (f format) decode(text string) ([]byte, error) {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	switch f {
	case textLF, "":
		return []byte(text), nil
	case textCRLF:
		return []byte(strings.ReplaceAll(text, "\n", "\r\n")), nil
	case base64Text:
		content, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
		if err != nil {
			return nil, errtext.Invalidf("content: %w", err)
		}
		return content, nil
	}
	return nil, errtext.Invalidf("format %.64q: must be lf, crlf or base64", string(f))
}

// encode returns content as text that passes through a textarea unchanged.
func encode(content []byte) (string, format) {
	text := strings.ReplaceAll(string(content), "\r\n", "\n")
	switch removed := len(content) - len(text); {
	case !isText(content) || strings.Contains(text, "\r"):
	case removed == 0:
		return text, textLF
	case removed == strings.Count(text, "\n"):
		return text, textCRLF
	}
	return base64.StdEncoding.EncodeToString(content), base64Text
}

func isText(content []byte) bool {
	return utf8.Valid(content) && !strings.ContainsFunc(string(content), func(r rune) bool {
		return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r'
	})
}

// entry is the content of a config, or one file in a config that is a directory.
type entry struct {
	Path, Size, Text string
	// Target is set for a symbolic link.
	Target            string
	Binary, Truncated bool
}

func loadContent(_ context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	if !r.Verified {
		return ui.List[entry]{}, nil
	}
	files := []configtree.Entry{{Path: ".", Content: s.File.GetContent()}}
	if s.File.GetFile().GetFile().GetSpec().GetTree() {
		var err error
		if files, err = configtree.Parse(s.File.GetContent()); err != nil {
			return nil, err
		}
	}
	var entries []entry
	for _, f := range files {
		e := entry{Path: human.Printable(f.Path), Size: human.Size(int64(len(f.Content)))}
		switch {
		case f.Type == fs.ModeDir:
			continue
		case f.Type == fs.ModeSymlink:
			e.Target = human.Printable(string(f.Content))
		case isText(f.Content):
			e.Text = string(f.Content)
		default:
			e.Binary = true
		}
		entries = append(entries, e)
	}
	page, remaining := ui.Paginate(r, entries), maxShown
	for i := range page.Rows {
		e := &page.Rows[i]
		if e.Truncated = len(e.Text) > remaining; e.Truncated {
			e.Text = strings.ToValidUTF8(e.Text[:remaining], "")
		}
		remaining -= len(e.Text)
	}
	return page, nil
}
