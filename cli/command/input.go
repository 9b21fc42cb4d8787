package command

import (
	"io"
	"os"

	"github.com/muster/muster/internal/textfile"
)

// ReadFile returns the decoded contents of a text file that should be at most limit bytes long. For a longer
// file it returns limit+1 bytes, so that the caller can reject it with its own error.
func ReadFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readBounded(f, limit)
}

// ReadInput is like [ReadFile], but reads standard input for "-".
func ReadInput(env *Env, path string, limit int) ([]byte, error) {
	if path == "-" {
		return readBounded(env.In, limit)
	}
	return ReadFile(path, limit)
}

func readBounded(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if len(data) > limit {
		return data, err
	}
	return textfile.Decode(data), err
}
