package command

import (
	"io"
	"os"

	"github.com/muster/muster/internal/textfile"
)

// ReadFile returns the contents of a file that should be at most limit bytes long. For a longer file it returns limit+1
// bytes, so that the caller can detect the excess and return its own error.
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
	return io.ReadAll(io.LimitReader(r, int64(limit)+1))
}

// ReadTextFile is like [ReadFile], but converts the text to UTF-8 with LF line ends.
func ReadTextFile(path string, limit int) ([]byte, error) {
	data, err := ReadFile(path, limit)
	return decodeComplete(data, limit), err
}

// ReadTextInput is like [ReadTextFile], but reads standard input for "-".
func ReadTextInput(env *Env, path string, limit int) ([]byte, error) {
	data, err := ReadInput(env, path, limit)
	return decodeComplete(data, limit), err
}

// decodeComplete does not decode truncated data. Decoding could shrink it below the limit and hide the truncation.
func decodeComplete(data []byte, limit int) []byte {
	if len(data) > limit {
		return data
	}
	return textfile.Decode(data)
}
