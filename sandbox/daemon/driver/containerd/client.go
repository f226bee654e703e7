package containerd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/services/version/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

const callTimeout = time.Minute

// A client calls containerd's API in the driver's namespace.
type client struct {
	containers containers.ContainersClient
	tasks      tasks.TasksClient
	versions   version.VersionClient
}

// withClient calls f with a new connection, which is never in a backoff after containerd restarts.
func (d *containerd) withClient(ctx context.Context, f func(context.Context, *client) error) error {
	conn, err := grpc.NewClient("passthrough:///containerd", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", d.Address)
		}))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx = metadata.NewOutgoingContext(ctx, metadata.Pairs("containerd-namespace", d.namespace))
	return f(ctx, &client{containers.NewContainersClient(conn), tasks.NewTasksClient(conn), version.NewVersionClient(conn)})
}

// apiError describes a failed call. It returns nil for nil.
func apiError(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %s", action, status.Convert(err).Message())
}

func (d *containerd) version(ctx context.Context) (text string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = d.withClient(ctx, func(ctx context.Context, c *client) error {
		reply, err := c.versions.Version(ctx, &emptypb.Empty{})
		text = reply.GetVersion()
		return apiError("connect to containerd", err)
	})
	return text, err
}

// list returns the IDs of the driver's containers.
func (d *containerd) list(ctx context.Context) (ids []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = d.withClient(ctx, func(ctx context.Context, c *client) error {
		reply, err := c.containers.List(ctx, &containers.ListContainersRequest{})
		for _, container := range reply.GetContainers() {
			ids = append(ids, container.GetID())
		}
		return apiError("list containers", err)
	})
	return ids, err
}

// remove deletes a container and its task if they exist.
func (d *containerd) remove(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return d.withClient(ctx, func(ctx context.Context, c *client) error {
		// Kill fails if the task has exited. Any other failure matters only if Delete fails too.
		_, killErr := c.tasks.Kill(ctx, &tasks.KillRequest{ContainerID: id, Signal: uint32(syscall.SIGKILL)})
		if killErr == nil {
			// Kata reports no exit for a task that never started.
			waiting, cancel := context.WithTimeout(ctx, callTimeout/10)
			defer cancel()
			_, killErr = c.tasks.Wait(waiting, &tasks.WaitRequest{ContainerID: id})
		}
		if _, err := c.tasks.Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: id}); err != nil && status.Code(err) != codes.NotFound {
			return errors.Join(apiError("kill task "+id, killErr), apiError("delete task "+id, err))
		}
		if _, err := c.containers.Delete(ctx, &containers.DeleteContainerRequest{ID: id}); status.Code(err) != codes.NotFound {
			return apiError("delete container "+id, err)
		}
		return nil
	})
}
