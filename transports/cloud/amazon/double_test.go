package amazon_test

import (
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/transporttest"
)

// double answers SendMessageBatch and PublishBatch as the clients of SQS and SNS expect it.
type double struct {
	*httptest.Server
	mu     sync.Mutex
	answer func(w http.ResponseWriter, r *http.Request, in call) // nil: accept
	calls  []call
}

// call is a request, with the names of the JSON protocol.
type call struct {
	QueueURL string `json:"QueueUrl"`
	TopicARN string
	Entries  []sent
	headers  http.Header
}

type sent struct {
	ID                     string `json:"Id"`
	MessageBody            string
	MessageAttributes      map[string]attribute
	MessageGroupID         string `json:"MessageGroupId"`
	MessageDeduplicationID string `json:"MessageDeduplicationId"`
}

type attribute struct{ DataType, StringValue string }

// refusal is the failure of one entry.
type refusal struct {
	Code, Message string
	SenderFault   bool
}

func startDouble(t testing.TB) *double {
	t.Helper()
	s := &double{}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *double) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the caller has gone
	}
	var in call
	if r.Header.Get("X-Amz-Target") == "AmazonSQS.SendMessageBatch" {
		err = json.Unmarshal(body, &in)
	} else {
		in, err = published(string(body))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	in.headers = r.Header
	s.mu.Lock()
	s.calls = append(s.calls, in)
	answer := s.answer
	s.mu.Unlock()
	if answer != nil {
		answer(w, r, in)
		return
	}
	s.accept(w, in)
}

// published reads the form of PublishBatch.
func published(body string) (in call, err error) {
	form, err := url.ParseQuery(body)
	if err != nil || form.Get("Action") != "PublishBatch" {
		return in, fmt.Errorf("unknown action %q", form.Get("Action"))
	}
	in.TopicARN = form.Get("TopicArn")
	for n := 1; ; n++ {
		entry := fmt.Sprintf("PublishBatchRequestEntries.member.%d.", n)
		if !form.Has(entry + "Id") {
			return in, nil
		}
		e := sent{
			ID: form.Get(entry + "Id"), MessageBody: form.Get(entry + "Message"),
			MessageGroupID:         form.Get(entry + "MessageGroupId"),
			MessageDeduplicationID: form.Get(entry + "MessageDeduplicationId"),
			MessageAttributes:      map[string]attribute{},
		}
		for m := 1; form.Has(fmt.Sprintf("%sMessageAttributes.entry.%d.Name", entry, m)); m++ {
			one := fmt.Sprintf("%sMessageAttributes.entry.%d.", entry, m)
			e.MessageAttributes[form.Get(one+"Name")] = attribute{
				form.Get(one + "Value.DataType"), form.Get(one + "Value.StringValue"),
			}
		}
		in.Entries = append(in.Entries, e)
	}
}

// accept refuses only what Amazon refuses.
func (s *double) accept(w http.ResponseWriter, in call) {
	size := 0
	fifo := strings.HasSuffix(in.QueueURL+in.TopicARN, ".fifo")
	refused := map[string]refusal{}
	for _, e := range in.Entries {
		size += len(e.MessageBody)
		for name, a := range e.MessageAttributes {
			size += len(name) + len(a.DataType) + len(a.StringValue)
			if a.StringValue == "" || !valid(a.StringValue) {
				refused[e.ID] = refusal{"InvalidParameterValue", "the value of " + name, true}
			}
		}
		if !valid(e.MessageBody) || len(e.MessageAttributes) > 10 {
			refused[e.ID] = refusal{"InvalidMessageContents", e.MessageBody, true}
		}
		if fifo != (e.MessageGroupID != "" && e.MessageDeduplicationID != "") {
			refused[e.ID] = refusal{"MissingParameter", "MessageGroupId", true}
		}
	}
	switch {
	case len(in.Entries) > 10:
		in.fail(w, http.StatusBadRequest, "TooManyEntriesInBatchRequest", "")
	case size > 1<<20:
		in.fail(w, http.StatusBadRequest, "BatchRequestTooLong", "")
	default:
		in.reply(w, refused)
	}
}

// valid reports whether Amazon accepts a text.
func valid(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xfffe || r == 0xffff
	})
}

// fail refuses the whole call.
func (in call) fail(w http.ResponseWriter, status int, code, text string) {
	if in.QueueURL != "" {
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		w.Header().Set("X-Amzn-Query-Error", "AWS.SimpleQueueService."+code+";Sender")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{
			"__type": "com.amazonaws.sqs#" + code, "message": text,
		})
		return
	}
	type fault struct{ Type, Code, Message string }
	w.WriteHeader(status)
	_ = xml.NewEncoder(w).Encode(struct {
		XMLName xml.Name `xml:"ErrorResponse"`
		Error   fault
	}{Error: fault{"Sender", code, text}})
}

// reply accepts the entries that are not refused. Failed entries come first, and the others in
// reverse, because Amazon promises no order.
func (in call) reply(w http.ResponseWriter, refused map[string]refusal) {
	type success struct {
		ID               string `json:"Id" xml:"Id"`
		MessageID        string `json:"MessageId" xml:"MessageId"`
		MD5OfMessageBody string `xml:"-"`
	}
	type failed struct {
		ID string `json:"Id" xml:"Id"`
		refusal
	}
	var out struct {
		XMLName    xml.Name  `json:"-" xml:"PublishBatchResponse"`
		Failed     []failed  `xml:"PublishBatchResult>Failed>member"`
		Successful []success `xml:"PublishBatchResult>Successful>member"`
	}
	for i := len(in.Entries) - 1; i >= 0; i-- {
		e := in.Entries[i]
		if r, ok := refused[e.ID]; ok {
			out.Failed = append(out.Failed, failed{e.ID, r})
			continue
		}
		sum := md5.Sum([]byte(e.MessageBody))
		id := "id-of-" + e.MessageAttributes["outbox-message-id"].StringValue
		out.Successful = append(out.Successful, success{e.ID, id, hex.EncodeToString(sum[:])})
	}
	if in.QueueURL != "" {
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		_ = json.NewEncoder(w).Encode(out)
		return
	}
	w.Header().Set("Content-Type", "text/xml")
	_ = xml.NewEncoder(w).Encode(out)
}

// faults stores every message that arrives, except those with an invalid attribute.
func (s *double) faults() *transporttest.BatchFaults {
	return &transporttest.BatchFaults{
		Copies: func(d outbox.Delivery) (n int) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, c := range s.calls {
				for _, e := range c.Entries {
					if a := e.MessageAttributes; a["outbox-message-id"].StringValue == d.MessageID && valid(a["note"].StringValue) {
						n++
					}
				}
			}
			return n
		},
		Disconnect: func(*outbox.Delivery) {
			s.behave(func(http.ResponseWriter, *http.Request, call) { panic(http.ErrAbortHandler) })
		},
		Truncate: func(*outbox.Delivery) {
			s.behave(func(w http.ResponseWriter, _ *http.Request, in call) {
				whole := httptest.NewRecorder()
				s.accept(whole, in)
				w.Header().Set("Content-Length", fmt.Sprint(whole.Body.Len()))
				_, _ = w.Write(whole.Body.Next(whole.Body.Len() / 2))
			})
		},
		Refuse: func(d *outbox.Delivery) { d.Headers = map[string]string{"note": "\x01"} },
	}
}
