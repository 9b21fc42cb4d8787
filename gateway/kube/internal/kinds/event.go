package kinds

import (
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
)

func eventToCore(in *eventsv1.Event) *corev1.Event {
	return &corev1.Event{
		ObjectMeta: in.ObjectMeta, InvolvedObject: in.Regarding, Related: in.Related,
		Type: in.Type, Reason: in.Reason, Action: in.Action, Message: in.Note,
		ReportingController: in.ReportingController, ReportingInstance: in.ReportingInstance, Source: in.DeprecatedSource,
		EventTime: in.EventTime, Series: (*corev1.EventSeries)(in.Series),
		FirstTimestamp: in.DeprecatedFirstTimestamp, LastTimestamp: in.DeprecatedLastTimestamp, Count: in.DeprecatedCount,
	}
}

func eventFromCore(in *corev1.Event) *eventsv1.Event {
	return &eventsv1.Event{
		ObjectMeta: in.ObjectMeta, Regarding: in.InvolvedObject, Related: in.Related,
		Type: in.Type, Reason: in.Reason, Action: in.Action, Note: in.Message,
		ReportingController: in.ReportingController, ReportingInstance: in.ReportingInstance, DeprecatedSource: in.Source,
		EventTime: in.EventTime, Series: (*eventsv1.EventSeries)(in.Series),
		DeprecatedFirstTimestamp: in.FirstTimestamp, DeprecatedLastTimestamp: in.LastTimestamp, DeprecatedCount: in.Count,
	}
}
