package driver

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/muster/muster/proto/logdriver"
)

// jsonFile writes the files of Docker's json-file driver, for collectors that read
// them: ID-json.log, rotated to ID-json.log.1 and so on.
type jsonFile struct {
	cfg   logdriver.Config
	path  string
	attrs map[string]string
}

type jsonEntry struct {
	Log    string            `json:"log"`
	Stream string            `json:"stream"`
	Attrs  map[string]string `json:"attrs,omitempty"`
	Time   time.Time         `json:"time"`
}

func newJSONFile(cfg logdriver.Config, src Source, dir string) *jsonFile {
	return &jsonFile{cfg: cfg, path: filepath.Join(dir, src.ID+"-json.log"), attrs: src.Details()}
}

// Send implements Driver.
func (j *jsonFile) Send(_ context.Context, lines []Line) (err error) {
	for {
		if lines, err = j.fill(lines); err != nil || len(lines) == 0 {
			return err
		}
		if err := j.rotate(); err != nil {
			return err
		}
	}
}

// fill appends lines until the file reaches its size limit, and returns the rest.
func (j *jsonFile) fill(lines []Line) (rest []Line, err error) {
	f, err := os.OpenFile(j.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	for e := json.NewEncoder(&b); len(lines) > 0 && size+int64(b.Len()) < j.cfg.MaxSize; lines = lines[1:] {
		if err := e.Encode(j.entry(lines[0])); err != nil {
			return nil, err
		}
	}
	if _, err := b.WriteTo(f); err != nil {
		return nil, errors.Join(err, f.Truncate(size)) // a full disk must not leave half an entry
	}
	return lines, nil
}

func (j *jsonFile) entry(l Line) jsonEntry {
	e := jsonEntry{Log: string(l.Text), Stream: l.stream(), Attrs: j.attrs, Time: l.At.UTC()}
	if !l.continued() {
		e.Log += "\n"
	}
	return e
}

func (j *jsonFile) rotate() error {
	if j.cfg.MaxFiles == 1 {
		return os.Remove(j.path)
	}
	newest := j.path
	if j.cfg.Compress { // compress first; otherwise each retry on a full disk would delete an old file
		newest += ".tmp"
		if err := compressFile(newest, j.path); err != nil {
			return err
		}
		if err := os.Remove(j.path); err != nil {
			return err
		}
	}
	for n := j.cfg.MaxFiles - 1; n > 1; n-- {
		if err := os.Rename(j.rotated(n-1), j.rotated(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.Rename(newest, j.rotated(1))
}

func (j *jsonFile) rotated(n int) string {
	if j.cfg.Compress {
		return fmt.Sprintf("%s.%d.gz", j.path, n)
	}
	return fmt.Sprintf("%s.%d", j.path, n)
}

// Close implements Driver. No file stays open between batches.
func (*jsonFile) Close() {}

func compressFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	return errors.Join(compress(out, in), out.Close())
}

func compress(to io.Writer, from io.Reader) error {
	w := gzip.NewWriter(to)
	_, err := io.Copy(w, from)
	return errors.Join(err, w.Close())
}
