package rpcerror

import (
	"errors"
	"io"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
)

// conflict is the gRPC code for ErrConflict, which means that the change must be retried on the current state. errgrpc
// has no dedicated code for ErrConflict, and recognizes that error on the receiving side only if the message ends with
// "conflict".
const conflict = codes.Aborted

// maxMessage limits an error message, in bytes. The message travels in two headers, once in base64
// with the details, and gRPC implementations may limit all headers to 8 KiB.
const maxMessage = 3 << 10

// ToWire converts a handler's error into a status with the matching code. The message is the error's
// text on one line. Every status has an ErrorInfo, even if the error has no reason.
func ToWire(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(errgrpc.ToGRPC(err))
	code := s.Code()
	if errdefs.IsConflict(err) {
		code = conflict
	}
	parts := partsOf(err)
	message := clean(s.Message(), maxMessage-(len(parts)-1)*maxPart)
	// This node forwarded the call, and the receiver rejected this node's certificate.
	if code == codes.Unavailable && message == certificateRejected {
		code = codes.PermissionDenied
	}
	s = status.New(code, message) // without errgrpc's details
	info := errorInfo(err)
	if len(parts) > 1 {
		info.Metadata[partsKey] = encodeParts(message, parts)
	}
	if marked, failed := s.WithDetails(info); failed == nil {
		s = marked
	}
	return s.Err()
}

// FromWire converts a status into an error of the matching errdefs kind and reason. Stream errors
// (io.EOF) are returned unchanged.
func FromWire(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	s, ok := status.FromError(err)
	if !ok {
		return err // the error never left this process, so it needs no conversion
	}
	message := clean(s.Message(), maxMessage)
	if s.Code() == codes.Unimplemented && unknownMethod.MatchString(message) {
		message = "the remote daemon runs a different version: " + message
	}
	reason, subject, marked := reasonOf(s)
	return call.WithParts(call.WithSubject(toErrdefs(s.Code(), message, marked), reason, subject), decodeParts(s))
}

// clean returns a message as one printable line of at most limit bytes.
func clean(message string, limit int) string {
	return text.Clean(oneLine(stripFraming(message)), limit)
}

// toErrdefs returns an error of the errdefs kind that matches a gRPC code. marked is set if the status has
// an ErrorInfo. In that case the message never affects the kind.
func toErrdefs(code codes.Code, message string, marked bool) error {
	if !marked && code == codes.Unavailable && strings.HasSuffix(message, certificateRejected) {
		code = codes.PermissionDenied // a retry would not help
	}
	err := errgrpc.ToNative(status.Error(code, message))
	switch {
	case code == conflict:
		return errdefs.ErrConflict.WithMessage(message)
	case marked && code == codes.FailedPrecondition && !errdefs.IsFailedPrecondition(err):
		// Override the kind that errgrpc has inferred from the end of the message.
		return errdefs.ErrFailedPrecondition.WithMessage(message)
	}
	return err
}

// unknownMethod matches gRPC's message for a missing service or method.
var unknownMethod = lazyregexp.New(`^(unknown (service|method) |method \w+ not implemented$)`)

// certificateRejected is the message for a client whose certificate was rejected. TLS does not report the
// specific cause.
const certificateRejected = "the other side refused this node's certificate: it has expired, belongs to another cluster or to a removed node, or may not use this port"

// statusText matches the prefix of a status that is formatted inside another error.
var statusText = lazyregexp.New(`rpc error: code = \w+ desc = `)

// framing matches the prefixes that gRPC and crypto/tls add to the cause of a failed connection.
// The cause is only available as text.
var framing = lazyregexp.New(`^(transport: |Error while dialing: |` +
	`authentication handshake failed: |error reading server preface: |tls: failed to verify certificate: |name resolver error: )`)

// stripFraming strips gRPC's framing from the cause of a failed connection.
func stripFraming(message string) string {
	const quoted = `connection error: desc = "`
	message = statusText().ReplaceAllString(message, "")
	for {
		if i := strings.Index(message, quoted); i >= 0 {
			start := i + len(quoted) - 1
			if prefix, err := strconv.QuotedPrefix(message[start:]); err == nil {
				if unquoted, err := strconv.Unquote(prefix); err == nil {
					message = unquoted
					continue
				}
			}
		}
		if m := framing().FindString(message); m != "" {
			message = message[len(m):]
			continue
		}
		break
	}
	switch {
	case strings.Contains(message, "missing selected ALPN property"),
		strings.HasSuffix(message, "remote error: tls: no application protocol"),
		strings.HasSuffix(message, "first record does not look like a TLS handshake"):
		return "the remote endpoint is not a muster node"
	case strings.HasSuffix(message, "remote error: tls: bad certificate"):
		return certificateRejected
	}
	return message
}

// oneLine joins the lines of a multi-line message, such as one from errors.Join.
func oneLine(message string) string {
	lines := strings.FieldsFunc(message, func(r rune) bool { return r == '\n' || r == '\r' })
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return strings.Join(lines, "; ")
}
