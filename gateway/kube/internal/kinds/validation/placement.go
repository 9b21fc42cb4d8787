package validation

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const (
	requiredTerms  = "requiredDuringSchedulingIgnoredDuringExecution"
	preferredTerms = "preferredDuringSchedulingIgnoredDuringExecution"
)

func placement(r *report, path *field.Path, spec *corev1.PodSpec) {
	if affinity, at := spec.Affinity, path.Child("affinity"); affinity != nil {
		if a := affinity.NodeAffinity; a != nil {
			nodeAffinity(r, at.Child("nodeAffinity"), a)
		}
		if a := affinity.PodAffinity; a != nil {
			podAffinity(r, at.Child("podAffinity"), a.RequiredDuringSchedulingIgnoredDuringExecution, a.PreferredDuringSchedulingIgnoredDuringExecution)
		}
		if a := affinity.PodAntiAffinity; a != nil {
			podAffinity(r, at.Child("podAntiAffinity"), a.RequiredDuringSchedulingIgnoredDuringExecution, a.PreferredDuringSchedulingIgnoredDuringExecution)
		}
	}
	for i, spread := range spec.TopologySpreadConstraints {
		at := path.Child("topologySpreadConstraints").Index(i)
		invalidIf(r, spread.MaxSkew <= 0, at.Child("maxSkew"), spread.MaxSkew, "must be greater than zero")
		r.require(spread.TopologyKey != "", at.Child("topologyKey"), "can not be empty")
		oneOf(r, at.Child("whenUnsatisfiable"), spread.WhenUnsatisfiable, corev1.DoNotSchedule, corev1.ScheduleAnyway)
		r.labelSelector(spread.LabelSelector, at.Child("labelSelector"))
	}
}

func nodeAffinity(r *report, path *field.Path, affinity *corev1.NodeAffinity) {
	if selector := affinity.RequiredDuringSchedulingIgnoredDuringExecution; selector != nil {
		nodeSelector(r, path.Child(requiredTerms), selector)
	}
	for i, term := range affinity.PreferredDuringSchedulingIgnoredDuringExecution {
		weight(r, path.Child(preferredTerms).Index(i), term.Weight)
		nodeTerm(r, path.Child(preferredTerms).Index(i).Child("preference"), term.Preference)
	}
}

func nodeSelector(r *report, path *field.Path, selector *corev1.NodeSelector) {
	terms := path.Child("nodeSelectorTerms")
	r.require(len(selector.NodeSelectorTerms) > 0, terms, "must have at least one node selector term")
	for i, term := range selector.NodeSelectorTerms {
		nodeTerm(r, terms.Index(i), term)
	}
}

func nodeTerm(r *report, path *field.Path, term corev1.NodeSelectorTerm) {
	for i, match := range term.MatchExpressions {
		at := path.Child("matchExpressions").Index(i)
		switch values := at.Child("values"); match.Operator {
		case corev1.NodeSelectorOpIn, corev1.NodeSelectorOpNotIn:
			r.require(len(match.Values) > 0, values, "must be specified when `operator` is 'In' or 'NotIn'")
		case corev1.NodeSelectorOpExists, corev1.NodeSelectorOpDoesNotExist:
			r.forbidIf(len(match.Values) > 0, values, "may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
		case corev1.NodeSelectorOpGt, corev1.NodeSelectorOpLt:
			r.require(len(match.Values) == 1, values, "must be specified single value when `operator` is 'Lt' or 'Gt'")
		default:
			invalid(r, at.Child("operator"), match.Operator, "not a valid selector operator")
		}
		invalid(r, at.Child("key"), match.Key, content.IsLabelKey(match.Key)...)
	}
	for i, match := range term.MatchFields {
		at := path.Child("matchFields").Index(i)
		invalidIf(r, match.Key != "metadata.name", at.Child("key"), match.Key, "must be metadata.name")
		invalidIf(r, match.Operator != corev1.NodeSelectorOpIn && match.Operator != corev1.NodeSelectorOpNotIn, at.Child("operator"), match.Operator,
			"must be In or NotIn")
		r.require(len(match.Values) == 1, at.Child("values"), "must be only one value when `operator` is 'In' or 'NotIn' for node field selector")
	}
}

func podAffinity(r *report, path *field.Path, hard []corev1.PodAffinityTerm, soft []corev1.WeightedPodAffinityTerm) {
	check := func(at *field.Path, term corev1.PodAffinityTerm) {
		r.labelSelector(term.LabelSelector, at.Child("labelSelector"))
		r.labelSelector(term.NamespaceSelector, at.Child("namespaceSelector"))
		required(r, at.Child("topologyKey"), term.TopologyKey, content.IsLabelKey)
	}
	for i, term := range hard {
		check(path.Child(requiredTerms).Index(i), term)
	}
	for i, term := range soft {
		weight(r, path.Child(preferredTerms).Index(i), term.Weight)
		check(path.Child(preferredTerms).Index(i).Child("podAffinityTerm"), term.PodAffinityTerm)
	}
}

func weight(r *report, term *field.Path, value int32) {
	invalidIf(r, value < 1 || value > 100, term.Child("weight"), value, "must be in the range 1-100")
}

func toleration(r *report, path *field.Path, t *corev1.Toleration) {
	optional(r, path.Child("key"), t.Key, content.IsLabelKey)
	exists := t.Operator == corev1.TolerationOpExists
	invalidIf(r, t.Key == "" && !exists, path.Child("operator"), t.Operator,
		`operator must be Exists when `+"`key`"+` is empty, which means "match all values and all keys"`)
	invalidIf(r, t.TolerationSeconds != nil && t.Effect != corev1.TaintEffectNoExecute, path.Child("effect"), t.Effect,
		"effect must be 'NoExecute' when `tolerationSeconds` is set")
	invalidIf(r, exists && t.Value != "", path.Child("operator"), t.Value, "value must be empty when `operator` is 'Exists'")
	if t.Operator != "" {
		oneOf(r, path.Child("operator"), t.Operator, corev1.TolerationOpEqual, corev1.TolerationOpExists)
	}
	if t.Effect != "" {
		oneOf(r, path.Child("effect"), t.Effect, corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute)
	}
}
