// Command controller uses the Kubernetes API from a pod through client-go, and prints what it observes.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

func main() {
	fmt.Println(run(context.Background()))
	os.Exit(1)
}

func run(ctx context.Context) error {
	config, err := rest.InClusterConfig()
	if err != nil {
		return err
	}
	content, err := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
	if err != nil {
		return err
	}
	namespace, core := string(content), corev1.NewForConfigOrDie(config)
	_, err = core.Secrets(namespace).List(ctx, metav1.ListOptions{})
	fmt.Println("secrets:", apierrors.ReasonForError(err), err)
	go elect(ctx, config, namespace)
	for {
		err := follow(ctx, core.Pods(namespace))
		fmt.Println("pods:", apierrors.ReasonForError(err), err)
		time.Sleep(500 * time.Millisecond)
	}
}

func elect(ctx context.Context, config *rest.Config, namespace string) {
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: namespace, Name: "controller"}, Client: coordinationv1.NewForConfigOrDie(config),
			LockConfig: resourcelock.ResourceLockConfig{Identity: os.Args[1]},
		},
		LeaseDuration: 10 * time.Minute, RenewDeadline: 5 * time.Minute, RetryPeriod: 2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { fmt.Println("leading") },
			OnStoppedLeading: func() { fmt.Println("lost the lease") },
			OnNewLeader:      func(identity string) { fmt.Println("leader:", identity) },
		},
	})
}

// follow lists the pods and then watches them.
func follow(ctx context.Context, pods corev1.PodInterface) error {
	list, err := pods.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, pod := range list.Items {
		fmt.Println("LISTED", pod.Name)
	}
	watch, err := pods.Watch(ctx, metav1.ListOptions{ResourceVersion: list.ResourceVersion})
	if err != nil {
		return err
	}
	defer watch.Stop()
	for event := range watch.ResultChan() {
		if pod, ok := event.Object.(metav1.Object); ok {
			fmt.Println(event.Type, pod.GetName())
		}
	}
	return errors.New("the watch has ended")
}
