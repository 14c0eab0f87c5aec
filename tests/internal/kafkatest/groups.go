package kafkatest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Committed returns the number of records whose offsets a group has committed.
func Committed(t testing.TB, client kmsg.Requestor, group string) (records int) {
	t.Helper()
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = group
	response, err := request.RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range response.Topics {
		for _, partition := range topic.Partitions {
			records += int(max(partition.Offset, 0))
		}
	}
	return records
}
