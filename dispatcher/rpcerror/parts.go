package rpcerror

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
)

const (
	// partsKey is the ErrorInfo metadata key that lists the parts of a joined error. Each part is encoded as a line
	// "OFFSET REASON SERVICE", where OFFSET is the start of the part in the message. Offsets are used instead of the
	// parts' text, because the headers have no room for another copy of the message.
	partsKey = "parts"
	// maxPart limits one line, in bytes, and maxParts the number of lines.
	maxPart, maxParts = 100, 10
)

// partsOf returns the parts of a handler's error, which may be the response to a forwarded call.
func partsOf(err error) []call.Part {
	if forwarded, ok := errors.AsType[statusError](err); ok {
		err = call.WithParts(err, decodeParts(forwarded.GRPCStatus()))
	}
	parts := call.PartsOf(err)
	return parts[:min(len(parts), maxParts)]
}

// encodeParts locates the parts in the final message. It omits those that are truncated.
func encodeParts(message string, parts []call.Part) string {
	var lines []string
	end := 0
	for _, p := range parts {
		section := clean(p.Message, maxMessage)
		at := strings.Index(message[end:], section)
		if at < 0 {
			break
		}
		lines = append(lines, text.Clean(fmt.Sprintf("%d %s %s", end+at, p.Reason, p.Service), maxPart))
		end += at + len(section)
	}
	return strings.Join(lines, "\n")
}

// decodeParts returns the parts of a received status, or nil if it has none or they are invalid.
func decodeParts(s *status.Status) (parts []call.Part) {
	var encoded string
	for _, detail := range s.Details() {
		if info, _ := detail.(*errdetails.ErrorInfo); info.GetDomain() == domain {
			encoded = info.GetMetadata()[partsKey]
		}
	}
	lines := strings.SplitN(encoded, "\n", maxParts)
	parts = make([]call.Part, len(lines))
	rest := s.Message()
	for i, line := range slices.Backward(lines) {
		offset, line, _ := strings.Cut(text.Clean(line, maxPart), " ")
		reason, service, _ := strings.Cut(line, " ")
		start, err := strconv.Atoi(offset)
		if err != nil || start < 0 || start > len(rest) {
			return nil
		}
		if i == 0 {
			start = 0 // includes any prefix of the joined error
		}
		parts[i] = call.Part{Service: service, Reason: call.Reason(reason), Message: clean(rest[start:], maxMessage)}
		rest = strings.TrimSuffix(rest[:start], "; ")
	}
	return parts
}
