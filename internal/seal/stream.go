package seal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"filippo.io/age"
)

const (
	streamMagic = "age-encryption.org/"
	// stanzaType names the one recipient of a stream. The stanza's body is age's file key, sealed as a record. That
	// record is bound to the stream's place, and therefore binds the whole stream to the place.
	stanzaType = "muster-data-key"
)

// SealStream returns a writer that seals to w. Close it to end the stream; w stays open.
func (k *Key) SealStream(place string, w io.Writer) (io.WriteCloser, error) {
	if k == nil {
		return clearStream{w}, nil
	}
	return age.Encrypt(w, recipient{k, place})
}

type clearStream struct{ io.Writer }

// Close implements io.Closer.
func (clearStream) Close() error { return nil }

// OpenStream returns the content of a stream of size bytes, and the key that it is sealed with. It
// rejects a truncated stream; other corruption is detected during reading.
func (r *Keyring) OpenStream(place string, from io.ReaderAt, size int64) (*io.SectionReader, *Key, error) {
	magic := make([]byte, len(streamMagic))
	if _, err := from.ReadAt(magic, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	if string(magic) != streamMagic {
		return io.NewSectionReader(from, 0, size), nil, r.AdmitClear()
	}
	id := &identity{keys: r, place: place}
	content, size, err := age.DecryptReaderAt(from, size, id)
	if err != nil {
		return nil, nil, mapStreamError(err)
	}
	return io.NewSectionReader(errorMappingReader{content}, 0, size), id.used, nil
}

// mapStreamError converts age's errors about a stream to ErrDamaged.
func mapStreamError(err error) error {
	_, system := errors.AsType[*fs.PathError](err)
	if system || errors.Is(err, ErrUnknownKey) || errors.Is(err, ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w (%s)", ErrDamaged, err.Error())
}

type errorMappingReader struct{ io.ReaderAt }

// ReadAt implements io.ReaderAt.
func (e errorMappingReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := e.ReaderAt.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		err = mapStreamError(err)
	}
	return n, err
}

type recipient struct {
	key   *Key
	place string
}

// Wrap implements age.Recipient.
func (r recipient) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	return []*age.Stanza{{Type: stanzaType, Body: r.key.Seal(r.place, fileKey)}}, nil
}

type identity struct {
	keys  *Keyring
	place string
	used  *Key
}

// Unwrap implements age.Identity.
func (i *identity) Unwrap(stanzas []*age.Stanza) (fileKey []byte, err error) {
	if len(stanzas) != 1 || stanzas[0].Type != stanzaType {
		return nil, ErrDamaged
	}
	fileKey, i.used, err = i.keys.Open(i.place, stanzas[0].Body)
	return fileKey, err
}
