package providers

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

func ExampleTwilio() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("To") != "+5491122334455" {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"code":21211,"message":"The 'To' number is not a valid phone number.","status":400}`)
			return
		}
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, `{"sid":"SM1","status":"queued"}`)
	}))
	defer server.Close()
	sms := Twilio{URL: server.URL, Account: "AC1", Token: "token", From: "+15005550006"}
	for _, number := range []string{"+5491122334455", "555"} {
		id, err := sms.Send(context.Background(), outbox.Delivery{Recipient: number, Payload: []byte(`"Hi"`)})
		fmt.Println(id, policy.Classify(err), err)
	}
	// Output:
	// SM1 ok <nil>
	//  permanent outbox: delivery failed: number/21211
}

func ExampleFCM() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case strings.Contains(string(body), "dead"):
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"error":{"code":404,"status":"NOT_FOUND","details":[{"errorCode":"UNREGISTERED",
				"@type":"type.googleapis.com/google.firebase.fcm.v1.FcmError"}]}}`)
		case strings.Contains(string(body), "unlucky"):
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, `{"name":"projects/shop/messages/1"}`)
		}
	}))
	defer server.Close()
	push := FCM{URL: server.URL, Client: server.Client()}
	for _, token := range []string{"alive", "dead", "unlucky"} {
		d := outbox.Delivery{Recipient: token, Payload: []byte(`{"title":"Your order","body":"is on its way"}`)}
		id, err := push.Send(context.Background(), d)
		fmt.Println(token, id, policy.Classify(err), err)
	}
	// Output:
	// alive projects/shop/messages/1 ok <nil>
	// dead  permanent outbox: delivery failed: number/UNREGISTERED
	// unlucky  transient outbox: delivery failed: network/503
}

func ExampleSlack() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != `{"text":"Order 7 is paid"}` {
			http.Error(w, "invalid_payload", http.StatusBadRequest)
			return
		}
		fmt.Fprint(w, "ok")
	}))
	defer server.Close()
	chat := Slack{"#orders": server.URL}
	for _, message := range []string{`{"text":"Order 7 is paid"}`, `{}`} {
		_, err := chat.Send(context.Background(), outbox.Delivery{Recipient: "#orders", Payload: []byte(message)})
		fmt.Println(policy.Classify(err), err)
	}
	// Output:
	// ok <nil>
	// permanent outbox: delivery failed: rejected/400
}
