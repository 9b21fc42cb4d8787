package delta

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// A journal lists the changes to existing objects. Each record has an operation, an object, an offset and a length.
// No record depends on the object's content, so an interrupted replay can start again.
const (
	redoWrite = iota // followed by the data
	redoZero
	redoTruncate
	redoDelete
)

func replay(journal, objects string) error {
	f, err := os.Open(journal)
	if err != nil {
		return err
	}
	defer f.Close()
	in, buffer := newDecoder(f), make([]byte, bufferSize)
	for in.more() {
		op, path, offset, data := in.upTo(redoDelete), object(in.int()).in(objects), in.int(), buffer[:in.upTo(bufferSize)]
		if op == redoWrite {
			in.raw(data)
		}
		if in.err == nil {
			in.fail(redo(op, path, offset, data))
		}
	}
	return in.err
}

func redo(op int64, path string, offset int64, data []byte) error {
	switch op {
	case redoDelete:
		return os.RemoveAll(path)
	case redoTruncate:
		return os.Truncate(path, offset)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if op == redoZero {
		if unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, int64(len(data))) == nil {
			return f.Close()
		}
		clear(data)
	}
	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Close())
}
