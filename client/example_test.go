package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// TestSmokeGoClient in integration/smoke runs these examples in order against a real node.

// This example creates a service and waits until its replicas run.
func Example() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{}) // the cluster that the muster command uses
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	created, err := c.Services().CreateService(ctx, &controlpb.CreateServiceRequest{Spec: &clusterpb.ServiceSpec{
		Name:  "web",
		Mode:  &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 2}},
		Task:  &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "nginx:latest"}}},
		Ports: []*clusterpb.Port{{Published: 8111, Target: 80, Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS}},
	}})
	if err != nil {
		log.Fatal(err)
	}
	service := created.GetService()
	report, err := client.Wait(ctx, c.Services(), service.GetId(), converge.After(service), nil)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d of %d replicas are running\n", report.Running, report.Desired)
}

// Update repeats the change if another client modifies the service concurrently.
func ExampleUpdate() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	var updated *controlpb.UpdateServiceResponse
	read := func() (*controlpb.GetServiceResponse, error) {
		return c.Services().GetService(ctx, &controlpb.GetServiceRequest{Service: "web"})
	}
	err = client.Update(ctx, read, func(current *controlpb.GetServiceResponse) (err error) {
		service := current.GetService()
		container := service.GetSpec().GetTask().GetContainers()[0]
		container.Env = append(container.Env, "LOG_LEVEL=debug")
		updated, err = c.Services().UpdateService(ctx, &controlpb.UpdateServiceRequest{
			Service: service.GetId(), Version: service.GetVersion(), Spec: service.GetSpec(),
		})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	report, err := client.Wait(ctx, c.Services(), "web", converge.After(updated.GetService()), nil)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("rolled out:", report.Verdict == converge.Converged)
}

func ExampleEachService() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	for view, err := range client.EachService(ctx, c.Services(), &controlpb.ListServicesRequest{}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("service", view.GetService().GetSpec().GetName())
	}
}

func ExampleFollowLogs() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	web, err := c.Services().GetService(ctx, &controlpb.GetServiceRequest{Service: "web"})
	if errdefs.IsNotFound(err) {
		log.Fatal("create the service first")
	} else if err != nil {
		log.Fatal(err)
	}
	request := &controlpb.SubscribeLogsRequest{
		ServiceIds: []string{web.GetService().GetId()},
		Options:    &logspb.LogOptions{Tail: 100}, // set Follow to wait for new lines
	}
	err = client.FollowLogs(ctx, c.Logs(), request, nil, func(r *controlpb.SubscribeLogsResponse) error {
		for _, m := range r.GetMessages() {
			if _, err := os.Stdout.Write(m.GetData()); err != nil {
				return err
			}
		}
		return nil
	}, nil)
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleFollowEvents() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Without NoFollow, the stream continues until ctx is done.
	request := &eventspb.WatchEventsRequest{Filters: []string{"type=service"}, Tail: 100, NoFollow: true}
	err = client.FollowEvents(ctx, c.Events(), request, func(r *eventspb.WatchEventsResponse) error {
		for _, e := range r.GetEvents() {
			fmt.Println("event", e.GetType(), e.GetAction())
		}
		return nil
	}, nil)
	if err != nil {
		log.Fatal(err)
	}
}
