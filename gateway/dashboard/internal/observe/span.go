package observe

import (
	"cmp"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/errtext"
)

// The default and maximum number of lines or events on a page.
const defaultTail, maxTail = 100, 1000

// span is the range of logs or events that a page requests.
type span struct {
	since, until *timestamppb.Timestamp
	tail         int64
}

// spanOf reads the parameters "since", "until" and "tail".
func spanOf(r *ui.Request) (s span, err error) {
	if s.tail, err = flags.Int(1, maxTail).Parse(cmp.Or(r.Param("tail"), strconv.Itoa(defaultTail))); err != nil {
		return s, errtext.Invalidf("tail %.64q: %w", r.Param("tail"), err)
	}
	if s.since, err = timeParam(r, "since"); err != nil {
		return s, err
	}
	s.until, err = timeParam(r, "until")
	return s, err
}

func timeParam(r *ui.Request, key string) (*timestamppb.Timestamp, error) {
	if r.Param(key) == "" {
		return nil, nil //nolint:nilnil // nil means no time limit
	}
	t, err := flags.ParseTime(r.Param(key)+"Z", time.Now()) // a time without a zone is UTC, as on the page
	if err != nil {
		t, err = flags.ParseTime(r.Param(key), time.Now())
	}
	if err != nil {
		return nil, errtext.Invalidf("%s %.64q: %w", key, r.Param(key), err)
	}
	return timestamppb.New(t), nil
}
