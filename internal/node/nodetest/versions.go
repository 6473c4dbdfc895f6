package nodetest

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// AtVersion returns a Simulation for a node that supports only the given format version. Each field
// needs the version that command.proto declares.
func AtVersion(version uint32) *node.Simulation {
	addedIn := map[protoreflect.FullName]uint32{}
	messages := (&command.Command{}).ProtoReflect().Descriptor().ParentFile().Messages()
	for i := range messages.Len() {
		fields := messages.Get(i).Fields()
		for k := range fields.Len() {
			field := fields.Get(k)
			addedIn[field.FullName()], _ = proto.GetExtension(field.Options(), command.E_AddedIn).(uint32)
		}
	}
	return &node.Simulation{Schema: command.NewSchema(version, addedIn)}
}
