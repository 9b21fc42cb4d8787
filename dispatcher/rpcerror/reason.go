package rpcerror

import (
	"cmp"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
)

// The contents of an ErrorInfo.
const (
	domain = "muster"
	// unspecified marks an error without a reason, so that the receiver does not infer one from its text.
	unspecified = "UNSPECIFIED"
	subjectKey  = "subject"
	// maxReason and maxSubject are size limits in bytes. maxReason is specified by ErrorInfo.
	maxReason  = 63
	maxSubject = 400
)

// statusError is an error that no interceptor has translated, such as the response to a forwarded call.
type statusError interface {
	error
	GRPCStatus() *status.Status
}

// errorInfo returns the detail that carries the reason of err.
func errorInfo(err error) *errdetails.ErrorInfo {
	reason, subject := call.ReasonOf(err), call.SubjectOf(err)
	if forwarded, ok := errors.AsType[statusError](err); ok && reason == "" {
		reason, subject, _ = reasonOf(forwarded.GRPCStatus())
	}
	info := &errdetails.ErrorInfo{Domain: domain, Reason: text.Clean(cmp.Or(string(reason), unspecified), maxReason), Metadata: map[string]string{}}
	if subject != "" {
		info.Metadata[subjectKey] = text.Clean(subject, maxSubject)
	}
	return info
}

// reasonOf returns the reason of a received status. marked reports whether it has any ErrorInfo.
func reasonOf(s *status.Status) (reason call.Reason, subject string, marked bool) {
	for _, detail := range s.Details() {
		info, ok := detail.(*errdetails.ErrorInfo)
		marked = marked || ok
		if info.GetDomain() == domain && info.GetReason() != unspecified {
			return call.Reason(text.Clean(info.GetReason(), maxReason)), text.Clean(info.GetMetadata()[subjectKey], maxSubject), true
		}
	}
	if !marked {
		reason, subject = reasonFromText(s)
	}
	return reason, subject, marked
}
