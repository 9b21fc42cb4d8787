package command

import (
	"io"
	"os"
)

// ReadFile returns the content of a file that should have at most limit bytes. Of a longer
// one it returns one byte more, for the caller to refuse it in its own words.
func ReadFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readBounded(f, limit)
}

// ReadInput is [ReadFile] that reads standard input for "-".
func ReadInput(env *Env, path string, limit int) ([]byte, error) {
	if path == "-" {
		return readBounded(env.In, limit)
	}
	return ReadFile(path, limit)
}

func readBounded(r io.Reader, limit int) ([]byte, error) {
	return io.ReadAll(io.LimitReader(r, int64(limit)+1))
}
