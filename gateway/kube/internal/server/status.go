package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

func newStatus(code int32, reason metav1.StatusReason, message string) *apierrors.StatusError {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: code, Reason: reason, Message: message, Details: &metav1.StatusDetails{},
	}}
}

func pathNotFound() error {
	return newStatus(http.StatusNotFound, metav1.StatusReasonNotFound, "the server could not find the requested resource")
}

func isDenied(err error) bool { return errdefs.IsPermissionDenied(err) || errdefs.IsUnauthorized(err) }

// statusOf returns the Status for an API error or an error of the daemon.
func statusOf(err error) *metav1.Status {
	api, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		api = translateError(err)
	}
	status := api.Status()
	status.TypeMeta = v1Type("Status")
	return &status
}

func translateError(err error) *apierrors.StatusError {
	message := errtext.Line(err)
	switch {
	case errdefs.IsUnauthorized(err):
		return apierrors.NewUnauthorized(message)
	case errdefs.IsPermissionDenied(err):
		return newStatus(http.StatusForbidden, metav1.StatusReasonForbidden, message)
	case isUnavailable(err):
		status := newStatus(http.StatusServiceUnavailable, metav1.StatusReasonServiceUnavailable, message)
		status.ErrStatus.Details.RetryAfterSeconds = 1
		return status
	case errdefs.IsDeadlineExceeded(err), errdefs.IsCanceled(err):
		return apierrors.NewTimeoutError(message, 0)
	case errdefs.IsNotFound(err):
		return newStatus(http.StatusNotFound, metav1.StatusReasonNotFound, message)
	case errdefs.IsConflict(err), errdefs.IsAlreadyExists(err):
		return newStatus(http.StatusConflict, metav1.StatusReasonConflict, message)
	case errdefs.IsResourceExhausted(err):
		return apierrors.NewRequestEntityTooLargeError(message)
	case isRejection(err):
		return apierrors.NewBadRequest(message)
	}
	return apierrors.NewInternalError(errors.New(message))
}

func isUnavailable(err error) bool {
	reasons := []call.Reason{call.ReasonNoCluster, call.ReasonOnWorker, call.ReasonNoLeader, call.ReasonLocked, call.ReasonHalted, call.ReasonUnknownMethod}
	return errdefs.IsUnavailable(err) || slices.Contains(reasons, call.ReasonOf(err))
}

// isRejection reports whether the daemon has rejected the content of a request.
func isRejection(err error) bool {
	return !isUnavailable(err) && (errdefs.IsInvalidArgument(err) || errdefs.IsFailedPrecondition(err) || errdefs.IsOutOfRange(err) ||
		errdefs.IsAlreadyExists(err) || errdefs.IsNotFound(err))
}

// explain reports a missing permission with kube-apiserver's message, followed by muster's reason.
func (r *request) explain(err error) error {
	if !errdefs.IsPermissionDenied(err) {
		return err
	}
	action := r.action()
	action.Namespace = r.namespace
	return apierrors.NewForbidden(r.resource.GroupResource(), r.name, fmt.Errorf("%s: %s", describeDenial(r.user(), action), errtext.Line(err)))
}

// describeDenial returns kube-apiserver's message for a missing permission.
func describeDenial(user string, a *kubepb.Action) string {
	if a.GetPath() != "" {
		return fmt.Sprintf("User %q cannot %s path %q", user, a.GetVerb(), a.GetPath())
	}
	place := "at the cluster scope"
	if a.GetNamespace() != "" {
		place = fmt.Sprintf("in the namespace %q", a.GetNamespace())
	}
	return fmt.Sprintf("User %q cannot %s resource %q in API group %q %s", user, a.GetVerb(), a.GetResource(), a.GetGroup(), place)
}

var portInMessage = regexp.MustCompile(`\bport (\d+)`)

// invalidTranslation returns the status to send when the leader has rejected an object's translation. The leader's
// error does not name the object's fields, so the field path is exact only for a published port.
func invalidTranslation(obj kinds.Object, err error) error {
	message := errtext.Line(err)
	cause := field.Forbidden(field.NewPath("spec"), message)
	switch o := obj.(type) {
	case *corev1.Namespace:
		cause = field.Invalid(field.NewPath("metadata", "name"), o.Name, message)
	case *corev1.ConfigMap, *corev1.Secret:
		cause = field.Forbidden(field.NewPath("data"), message)
	case *corev1.Service:
		message = strings.TrimPrefix(message, "balancer "+o.Namespace+"/"+o.Name+": ")
		named := portInMessage.FindStringSubmatch(message)
		for i, p := range o.Spec.Ports {
			path := field.NewPath("spec", "ports").Index(i)
			if slices.Contains(named, strconv.Itoa(int(p.NodePort))) {
				cause = field.Invalid(path.Child("nodePort"), p.NodePort, "provided port is already allocated: "+message)
			} else if slices.Contains(named, strconv.Itoa(int(p.Port))) {
				cause = field.Invalid(path.Child("port"), p.Port, message)
			}
		}
	}
	return invalid(obj, field.ErrorList{cause})
}

func invalid(obj kinds.Object, errs field.ErrorList) error {
	return apierrors.NewInvalid(kinds.Of(obj).GroupKind(), obj.GetName(), errs)
}

func writeError(w http.ResponseWriter, err error) {
	status := statusOf(err)
	if status.Details != nil && status.Details.RetryAfterSeconds > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(status.Details.RetryAfterSeconds)))
	}
	if err := writeJSON(w, int(status.Code), status); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// writeJSON returns an error only if v cannot be encoded. A failed write means that the client is gone.
func writeJSON[T any](w http.ResponseWriter, code int, v T) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	writeBytes(w, code, data)
	return nil
}

func writeBytes(w http.ResponseWriter, code int, data []byte) {
	if w.Header().Get("Content-Type") == "" {
		w.Header().Set("Content-Type", runtime.ContentTypeJSON)
	}
	w.WriteHeader(code)
	_, _ = w.Write(append(data, '\n')) //nolint:gosec // the content type is never HTML
}
