package translate

import (
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/kube/kuberbac"
)

// checkSubjects warns about the subjects of a binding that gain nothing from it.
func checkSubjects(subjects []rbacv1.Subject, report *verdict.Report) {
	for i, s := range subjects {
		switch path := field.NewPath("subjects").Index(i); {
		case s.Kind == rbacv1.GroupKind && s.Name == kuberbac.InactiveGroup:
			report.Warn(path, "the binding grants nothing until this subject is removed: apply the binding's manifest again")
		case s.Kind != rbacv1.ServiceAccountKind && !strings.HasPrefix(s.Name, "system:"):
			report.Warn(path, `ignored: bindings apply only to service accounts; give users a role with "muster user"`)
		}
	}
}
