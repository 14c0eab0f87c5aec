package jsoncheck

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

const largeID = json.Number("616581622363398142")

func TestUnmarshalKeepsOnlyLargeIntegersAsNumbers(t *testing.T) {
	for text, want := range map[string]any{
		"7": 7.0, "-1.5": -1.5, "1e30": 1e30, "0.12345678901234567": 0.12345678901234567,
		"9007199254740992": float64(1 << 53), "-9007199254740992": float64(-1 << 53),
		"9007199254740993.0":      float64(1 << 53),
		"9007199254740993":        json.Number("9007199254740993"),
		"-9007199254740993":       json.Number("-9007199254740993"),
		"99999999999999999999999": json.Number("99999999999999999999999"),
		`"616581622363398142"`:    "616581622363398142", "null": nil,
	} {
		var alone, beside any
		require.NoError(t, Unmarshal([]byte(text), &alone))
		require.Equal(t, want, alone)
		require.NoError(t, Unmarshal([]byte(`[{"a":[`+text+`]},`+string(largeID)+`]`), &beside))
		require.Equal(t, []any{map[string]any{"a": []any{want}}, largeID}, beside)
	}
}

// linked decodes itself, into a cycle with a number of its own choice.
type linked struct {
	Self  *linked
	Value any
}

func (l *linked) UnmarshalJSON(text []byte) error {
	l.Self, l.Value = l, json.Number(text)
	return nil
}

func TestUnmarshalReachesEveryInterface(t *testing.T) {
	type inner struct{ Embedded any }
	type event struct {
		inner
		ID      int64
		Any     any
		Pointer *any
		Array   [1]any
		Structs map[int]inner
		Number  json.Number
		Linked  linked
		Nil     *inner
	}
	var got event
	require.NoError(t, Unmarshal([]byte(`{"embedded":1, "id":616581622363398142, "any":616581622363398142,
		"pointer":2, "array":[3], "structs":{"1":{"embedded":4}}, "number":5, "linked":6}`), &got))
	require.Equal(t, json.Number("6"), got.Linked.Value)
	got.Linked = linked{}
	var two any = 2.0
	require.Equal(t, event{
		inner: inner{1.0}, ID: 616581622363398142, Any: largeID, Pointer: &two, Array: [1]any{3.0},
		Structs: map[int]inner{1: {4.0}}, Number: "5",
	}, got)
}

func TestUnmarshalRefusesWhatPackageJSONRefuses(t *testing.T) {
	for _, text := range []string{"[616581622363398142] 1", "[616581622363398142,1e999]", "616581622363398142"} {
		require.Error(t, json.Unmarshal([]byte(text), new([]any)))
		require.Error(t, Unmarshal([]byte(text), new([]any)), text)
	}
}
