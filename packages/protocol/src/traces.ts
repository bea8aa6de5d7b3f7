/** `/api/v1/traces…`: notes of consumers about messages. Fields are repeated in every spelling that clients read. */

/** The body of a trace. */
export interface TraceBody {
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** The partition's number as a string, or its UUID. */
  readonly partitionId?: string | null;
  /** The group. */
  readonly consumerGroup?: string | null;
  /** Names under which the event is found; `names` is an alias. */
  readonly traceNames?: readonly string[] | string;
  readonly names?: readonly string[] | string;
  /** Type of the event; `type` is an alias. Default `event`. */
  readonly eventType?: string | null;
  readonly type?: string | null;
  /** Any JSON value, at most 64 KiB. */
  readonly data?: unknown;
  /** Name of the worker that recorded the event. */
  readonly worker?: string | null;
  /** Default: the ID of the trace. */
  readonly traceId?: string | null;
  /** UUID of the message. */
  readonly messageId?: string | null;
}

/** Response to recording a trace event. */
export interface RecordedTrace {
  /** Always true. */
  readonly success: true;
  /** As it was sent, or the ID of the trace. */
  readonly traceId: string;
}

/** A trace. Fields that were not sent are null. */
export interface TraceRow {
  /** A UUID of version 7. */
  readonly id: string;
  readonly traceId: string;
  readonly trace_id: string;
  readonly transactionId: string;
  readonly transaction_id: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string | null;
  readonly partition_id: string | null;
  readonly eventType: string;
  readonly event_type: string;
  /** The data of the event. */
  readonly data: unknown;
  readonly consumerGroup: string | null;
  readonly consumer_group: string | null;
  readonly worker: string | null;
  readonly workerId: string | null;
  readonly worker_id: string | null;
  readonly messageId: string | null;
  readonly message_id: string | null;
  /** ISO time, microseconds. */
  readonly createdAt: string;
  readonly created_at: string;
  /** Null also when the partition was deleted. */
  readonly queue: string | null;
  readonly queueName: string | null;
  readonly queue_name: string | null;
  readonly partition: string | null;
  readonly partitionName: string | null;
  readonly partition_name: string | null;
  readonly traceNames: readonly string[];
  readonly trace_names: readonly string[];
}

/** Fields after the rows of a page of traces. */
export interface TraceListEnd {
  /** Number of all matches. */
  readonly total: number;
  /** The requested values, or the defaults. */
  readonly pagination?: { readonly limit: number; readonly offset: number };
}

/** Traces, newest first. */
export interface TraceList extends TraceListEnd {
  /** The traces of the page. */
  readonly traces: readonly TraceRow[];
  /** As `traces`. */
  readonly events?: readonly TraceRow[];
}

/** A name of traces, with the number of its occurrences. */
export interface TraceNameRow {
  readonly trace_name: string;
  readonly traceName: string;
  readonly trace_count: number;
  readonly traceCount: number;
  /** Messages that have a trace of this name. */
  readonly message_count: number;
  readonly messageCount: number;
  /** ISO time of the newest trace. */
  readonly last_seen: string;
  readonly lastSeen: string;
}

/** Names of traces, most recently seen first. */
export interface TraceNameList extends TraceListEnd {
  /** The rows of the page. */
  readonly trace_names: readonly TraceNameRow[];
  /** As `trace_names`. */
  readonly names: readonly TraceNameRow[];
}
