package release

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/muster/muster/internal/errtext"
)

// stallTimeout is the time without data after which a download fails.
const stallTimeout = time.Minute

// server downloads a release's files into a temporary directory.
type server struct {
	base *url.URL
	dir  string
}

func newServer(from string) (*server, error) {
	base, err := url.Parse(from)
	if err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Host == "" {
		return nil, errtext.Invalidf("--from must be a directory, or an http:// or https:// URL")
	}
	dir, err := os.MkdirTemp("", "muster-release-")
	return &server{base, dir}, err
}

func (s *server) download(ctx context.Context, name string) (path string, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("no data for %s", stallTimeout)) })
	defer stall.Stop()
	from := s.base.JoinPath(name) //nolint:gosec // the name is a constant, or matches programFile
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from.String(), nil)
	if err != nil {
		return "", err
	}
	// Some servers label a .tar.gz as compressed in transit, and Go would then decompress it.
	request.Header.Set("Accept-Encoding", "identity")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("download %s: %s", from.Redacted(), response.Status)
	}
	f, err := os.Create(filepath.Join(s.dir, name))
	if err != nil {
		return "", err
	}
	_, err = io.Copy(f, io.TeeReader(response.Body, timerResetter{stall}))
	if err := errors.Join(err, f.Close()); err != nil {
		return "", fmt.Errorf("download %s: %w", from.Redacted(), err)
	}
	return f.Name(), nil
}

// timerResetter restarts the stall timer on each write.
type timerResetter struct{ stall *time.Timer }

func (w timerResetter) Write(p []byte) (int, error) {
	w.stall.Reset(stallTimeout)
	return len(p), nil
}
