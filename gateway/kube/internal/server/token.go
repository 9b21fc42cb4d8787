package server

import (
	"context"
	"net/http"

	authenticationv1 "k8s.io/api/authentication/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/internal/kube/kuberbac"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

const tokenReviews = "tokenreviews"

// reviewToken serves a TokenReview of a pod's token. It calls the leader as root: the bindings of a service account have
// been checked, and the result reveals nothing to a user that the token itself does not contain.
func (s *Server) reviewToken(r *request) error {
	var review authenticationv1.TokenReview
	if err := r.decode(&review, r.resource.GroupVersionKind); err != nil {
		return err
	}
	if review.Spec.Token == "" {
		return apierrors.NewBadRequest("token is required for TokenReview in authentication")
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	owner, err := kubepb.NewTokenServiceClient(s.daemon).ReviewToken(ctx, &kubepb.ReviewTokenRequest{Token: review.Spec.Token, Audiences: review.Spec.Audiences})
	if err != nil {
		return err
	}
	review.Status = authenticationv1.TokenReviewStatus{Authenticated: owner.GetError() == "", Error: owner.GetError(), Audiences: owner.GetAudiences()}
	if review.Status.Authenticated {
		const extra = "authentication.kubernetes.io/"
		a := kuberbac.Account{Namespace: owner.GetNamespace(), Name: owner.GetAccountName()}
		review.Status.User = authenticationv1.UserInfo{
			Username: a.String(), UID: owner.GetAccountUid(), Groups: a.Groups(),
			Extra: map[string]authenticationv1.ExtraValue{
				extra + "pod-name": {owner.GetPodName()}, extra + "pod-uid": {owner.GetPodUid()}, extra + "node-name": {owner.GetNodeName()},
			},
		}
	}
	return writeJSON(r.w, http.StatusCreated, &review)
}
