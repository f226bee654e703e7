package mcpgate

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestStopRefusesTheRepeatOfAnInterruptedCall(t *testing.T) {
	f := new(fakeCluster)
	withGate(t, f, 0, "claim usage executed", func(client, server peer) {
		client.say(toolCall(1, ""))
		server.expect("pay")
		server.say(`"id":1,"error":{"code":-32042,"message":"sign in"}`)
		client.expect("-32042")
		f.stopped = true
		client.say(toolCall(2, ""))
		client.expect(`"isError":true`, "kill switch")
		f.stopped = false
		client.say(toolCall(3, ""))
		server.expect(`"id":3`)
		server.say(`"id":3,"result":{}`)
		client.expect(`"result":{}`)
	})
}

func TestStopAppliesToTheServerAndToUnknownMethods(t *testing.T) {
	withGate(t, &fakeCluster{stopped: true}, 0, "", func(client, server peer) {
		server.say(`"id":1,"method":"sampling/createMessage"`)
		server.expect(`"id":1`, "kill switch")
		client.say(`"id":2,"method":"vendor/export"`)
		client.expect(`"id":2`, "kill switch")
		server.say(`"method":"notifications/message"`)
		server.say(`"method":"notifications/tools/list_changed"`)
		client.expect("list_changed")
	})
}

func TestResourcesNeedTheCluster(t *testing.T) {
	f := &fakeCluster{statusErr: status.Error(codes.Unavailable, "no leader")}
	withGate(t, f, 0, "", func(client, server peer) {
		client.say(`"id":1,"method":"resources/read"`)
		client.expect("cluster is unavailable")
		f.statusErr = nil
		time.Sleep(statusLifetime)
		client.say(`"id":2,"method":"resources/read"`)
		server.expect(`"id":2`)
	})
}
