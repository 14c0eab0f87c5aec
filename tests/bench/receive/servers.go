package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox/internal/testrabbit"
	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/server"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

var quorum = amqp091.Table{"x-queue-type": "quorum"}

// servers are shared by all measurements.
type servers struct {
	cleanups []func()
	postgres *server.Postgres
	kafka    *kafkatest.Cluster
	rabbitMQ string // its URL
	trials   int
}

func (s *servers) stop() {
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
}

// start starts the servers that the workloads need, and fills their topics.
func (s *servers) start(ctx context.Context, chosen []workload) error {
	pg, err := pgtest.Start(pgtest.Options{Durable: true, Settings: map[string]string{
		"shared_buffers": "512MB", "max_wal_size": "8GB", "checkpoint_timeout": "1h",
	}})
	if err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, pg.Stop)
	if s.postgres, err = server.OpenPostgres(ctx, pg.DSN("postgres")); err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, func() { _ = s.postgres.Close(ctx) })
	fmt.Printf("PostgreSQL %d.%d\n", pg.Version()/10000, pg.Version()%10000)
	for _, w := range chosen {
		if w.rabbitMQ {
			err = s.startRabbitMQ()
		} else if err = s.startKafka(); err == nil {
			err = s.fillTopic(ctx, w)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *servers) startKafka() (err error) {
	if s.kafka != nil {
		return nil
	}
	if s.kafka, err = kafkatest.Start(kafkatest.Options{
		Brokers: 1, JVM: kafkatest.JVM{Production: true, Flags: []string{"-Xms1G", "-Xmx1G"}},
		Settings: map[string]string{"group.initial.rebalance.delay.ms": "0"},
	}); err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, s.kafka.Stop)
	version, _ := kafkatest.Versions()
	fmt.Println("Kafka", version)
	return nil
}

func (s *servers) startRabbitMQ() error {
	node, err := testrabbit.New("")
	if err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, node.Remove)
	if err := node.Start(); err != nil {
		return err
	}
	s.rabbitMQ = "amqp://guest:guest@" + node.Addr()
	conn, err := amqp091.Dial(s.rabbitMQ)
	if err != nil {
		return err
	}
	fmt.Println("RabbitMQ", conn.Properties["version"])
	return conn.Close()
}

// fillTopic writes records like those of kafka.Transport. Event n goes to partition n modulo the
// number of partitions, so that a gap can be found later.
func (s *servers) fillTopic(ctx context.Context, w workload) error {
	err := s.kafka.CreateTopics(kafkatest.Topic{Name: w.name, Partitions: w.partitions})
	if err != nil {
		return err
	}
	options := []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(*batch),
	}
	if w.largeSize > 0 { // Kafka returns whole batches, so large ones would hide small fetches
		options = append(options, kgo.ProducerBatchMaxBytes(int32(w.largeSize*3/2)))
	}
	client, err := s.kafka.Client(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for first := 0; first < w.events; first += *batch {
		var records []*kgo.Record
		for n := first; n < min(first+*batch, w.events); n++ {
			records = append(records, &kgo.Record{
				Topic: w.name, Partition: int32(n % w.partitions),
				Key: []byte("order:" + strconv.Itoa(n)), Value: w.payload(n),
				Headers: []kgo.RecordHeader{
					{Key: "content-type", Value: []byte("application/json")},
					{Key: kafka.HeaderMessageID, Value: []byte(uuid.NewString())},
					{Key: kafka.HeaderTopic, Value: []byte(eventTopic)},
					{Key: kafka.HeaderType, Value: []byte(eventType)},
				},
			})
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// payload returns that of event n. A large one is random, so that it does not compress.
func (w workload) payload(n int) []byte {
	if w.largeSize == 0 {
		return contender.Payload(n)
	}
	note := make([]byte, w.largeSize/2)
	_, _ = rand.Read(note) // never fails
	return fmt.Appendf(nil, `{"n":%d,"note":"%x"}`, n, note)
}

// fillQueue replaces the queue with one that has messages like those of amqp.Transport.
func (s *servers) fillQueue(ctx context.Context, w workload) error {
	conn, err := amqp091.Dial(s.rabbitMQ)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if _, err := ch.QueueDelete(w.name, false, false, false); err != nil {
		return err
	}
	if _, err := ch.QueueDeclare(w.name, true, false, false, false, quorum); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirmations := ch.NotifyPublish(make(chan amqp091.Confirmation, w.events))
	for n := range w.events {
		if err := ch.PublishWithContext(ctx, "", w.name, false, false, amqp091.Publishing{
			MessageId: uuid.NewString(), Type: eventType, DeliveryMode: amqp091.Persistent,
			ContentType: "application/json", Body: contender.Payload(n),
			Headers: amqp091.Table{amqp.HeaderTopic: eventTopic},
		}); err != nil {
			return err
		}
	}
	for n := range w.events {
		if !(<-confirmations).Ack {
			return fmt.Errorf("RabbitMQ has not confirmed event %d", n)
		}
	}
	return nil
}
