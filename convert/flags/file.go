package flags

import (
	"encoding/csv"
	"math"
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
)

// File is a secret or config for the containers of a service, in Docker's short
// form NAME or its long form source=NAME,target=PATH,….
func File(kind clusterpb.FileKind) Kind[*clusterpb.FileReference] {
	return Kind[*clusterpb.FileReference]{file.Word(kind), func(s string) (*clusterpb.FileReference, error) {
		ref := &clusterpb.FileReference{Kind: kind, Name: s}
		if !strings.Contains(s, "=") {
			return ref, fileNamed(s)
		}
		ref.Name = ""
		fields, err := csv.NewReader(strings.NewReader(s)).Read()
		if err != nil {
			return nil, errorf("%s", fileForm)
		}
		for _, field := range fields {
			if err := setFile(ref, field); err != nil {
				return nil, err
			}
		}
		return ref, fileNamed(ref.GetName())
	}}
}

const fileForm = "must be NAME, or source=NAME[,target=PATH][,uid=UID][,gid=GID][,mode=MODE]"

func fileNamed(name string) error {
	if name == "" {
		return errorf("%s", fileForm)
	}
	return nil
}

// setFile reads one field of the long form.
func setFile(ref *clusterpb.FileReference, field string) (err error) {
	key, value, _ := strings.Cut(field, "=")
	if value == "" {
		return errorf("%s", fileForm)
	}
	switch key = strings.ToLower(strings.TrimSpace(key)); key {
	case "source", "src":
		ref.Name = value
	case "target":
		ref.Target = value
	case "uid":
		ref.Uid, err = parseOwner(key, value)
	case "gid":
		ref.Gid, err = parseOwner(key, value)
	case "mode":
		// Require the leading 0. Docker reads a mode without a leading 0 as decimal, which the user never intends.
		n, err := strconv.ParseUint(value, 8, 32)
		if err != nil || n > 0o777 || !strings.HasPrefix(value, "0") {
			return errorf("mode %q: must be octal from 0 to 0777, with a leading 0, such as 0400", value)
		}
		ref.Mode = new(uint32(n))
	default:
		return errorf("unknown key %q: %s", key, fileForm)
	}
	return err
}

// parseOwner parses a numeric user or group ID. Names are not accepted, because they are specific to an image.
func parseOwner(key, value string) (uint32, error) {
	n, err := strconv.ParseUint(value, 10, 32)
	if err != nil || n == math.MaxUint32 { // MaxUint32 is not a valid ID: chown treats it as "no change"
		return 0, errorf("%s %q: must be a number from 0 to %d", key, value, uint32(math.MaxUint32-1))
	}
	return uint32(n), nil
}
