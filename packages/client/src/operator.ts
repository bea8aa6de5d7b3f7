/** `@lanemq/client/operator`: the part of the client with which a web page shows a broker, in a third of the bytes. */

export { Admin, type Figures } from './admin/admin.ts';
/** @internal */
export { BulkJobs } from './admin/bulk-jobs.ts';
/** @internal */
export { CustomerAdmin, type CustomerChange } from './admin/customer-admin.ts';
export { customerQueues, findCustomerQueues } from './admin/customer-queues.ts';
/** @internal For the CLI and the dashboard. */
export {
  isCountable,
  type JobAction,
  JobAdmin,
  type JobPages,
  type JobSelection,
  jobActions,
  mapInTurns,
  mayBeForgotten,
  type PausedCustomer,
  type ShownJob,
  taskQueuesOf,
} from './admin/job-admin.ts';
/** @internal */
export { readJobAlerts } from './admin/job-alerts.ts';
/** @internal */
export { JobCorrection } from './admin/job-correction.ts';
/** @internal */
export { readJobDuration, withFirstStarts } from './admin/job-durations.ts';
/** @internal */
export { explainJob, failureText, firstLine, isPaused, lacksHandler, pauseText, waitsOf } from './admin/job-reasons.ts';
export { OperatorClient } from './admin/operator-client.ts';
/** @internal */
export { readScheduleHealth } from './admin/schedule-health.ts';
/** @internal */
export { readSchedules, type ScheduleRow, type ScheduleStart, tasksOf } from './admin/task-lists.ts';
export type { LaneClientConfig, LaneClientOptions } from './client-options.ts';
export { LaneError } from './errors.ts';
export { KeyValue } from './keys/kv.ts';
export { textAt } from './transport/json-text.ts';
