// Package page paginates lists as specified by AIP-158. A request has a page size and a token, and the response has
// one page and the token of the next page. A list therefore never exceeds the message size limit, however many
// objects a cluster has.
//
// A list is ordered by an immutable key, and a token contains the last key that was sent. If an object exists
// during the entire listing, it thus appears exactly once, regardless of concurrent changes. Any manager can
// continue a list that another manager started.
package page

import (
	"encoding/base64"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
)

const (
	// Most is the maximum and default number of objects per page.
	Most = 1000
	// MostBytes is the size in bytes at which a page is full.
	MostBytes = 4 << 20
	// maxTokenBytes is the maximum length of a page token in bytes. Keys are only IDs and names.
	maxTokenBytes = 4096
)

// Request is a request for one page of a list.
type Request interface {
	GetPageSize() int32
	GetPageToken() string
}

// Page is the requested part of a list.
type Page struct {
	list string
	// After is the key of the last object on the previous page. It is empty for the first page.
	After string
	// Most is the maximum number of objects on the page.
	Most int
}

// Of parses a page request. The "list" argument is the name of the list and must not contain a line break. Errors are
// InvalidArgument.
func Of(list string, r Request) (Page, error) {
	p := Page{list: list, Most: Most}
	if size := r.GetPageSize(); size < 0 {
		return Page{}, fmt.Errorf("page size %d: want 1 to %d, or 0 for the maximum: %w", size, Most, errdefs.ErrInvalidArgument)
	} else if size > 0 {
		p.Most = min(int(size), Most)
	}
	if r.GetPageToken() == "" {
		return p, nil
	}
	after, ok := p.read(r.GetPageToken())
	if !ok {
		return Page{}, fmt.Errorf("page token %.64q: want the next_page_token of an earlier response to the same request: %w",
			r.GetPageToken(), errdefs.ErrInvalidArgument)
	}
	p.After = after
	return p, nil
}

// token encodes the list position after key.
func (p Page) token(key string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(p.list + "\n" + key))
}

func (p Page) read(token string) (key string, ok bool) {
	if len(token) > maxTokenBytes {
		return "", false
	}
	text, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || !utf8.Valid(text) {
		return "", false
	}
	list, key, ok := strings.Cut(string(text), "\n")
	return key, ok && list == p.list && key != ""
}

// Cut returns the requested page of a list, and the token of the next page, or "" if there is none. The
// sequence must be ordered by key and may start anywhere before the page. The view function is called
// only for objects on the page.
func Cut[T any, V proto.Message](p Page, all iter.Seq[T], key func(T) string, view func(T) V) (views []V, next string) {
	var size Size
	last := ""
	for o := range all {
		k := key(o)
		if k <= p.After {
			continue
		}
		if len(views) == p.Most || size.Full() {
			return views, p.token(last)
		}
		v := view(o)
		size.Add(v)
		views, last = append(views, v), k
	}
	return views, ""
}

// Size tracks the size of a response as it is built.
type Size struct{ objects, bytes int }

// Add counts an object.
func (s *Size) Add(m proto.Message) {
	s.objects++
	s.bytes += proto.Size(m)
}

// Full reports whether no further object may be added.
func (s *Size) Full() bool { return s.objects >= Most || s.bytes >= MostBytes }

// All requests every page in turn and returns the complete list.
func All[T any](fetch func(token string) (part []T, next string, err error)) ([]T, error) {
	return Collect(Each(fetch))
}

// Collect returns all objects of a list, or its error.
func Collect[T any](list iter.Seq2[T, error]) (all []T, err error) {
	for o, err := range list {
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	return all, nil
}

// Each yields the objects of a list and keeps one page in memory at a time. It stops after yielding an
// error.
func Each[T any](fetch func(token string) (part []T, next string, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for token := ""; ; {
			part, next, err := fetch(token)
			if err == nil && next != "" && next == token {
				err = fmt.Errorf("pagination does not advance: page token %.64q was returned again: %w", token, errdefs.ErrInternal)
			}
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, o := range part {
				if !yield(o, nil) {
					return
				}
			}
			if token = next; token == "" {
				return
			}
		}
	}
}
