/** The tests of the latest release that fail on this build, by file and name. */

/** A quotation from upgrade.md, or what the test depends on that is not public. */
type Reason = { readonly documented: string } | { readonly privateDetail: string };
type Difference = Reason & { readonly dependsOnTiming?: true };

const reservedKey = { documented: 'The key now arrives, instead of being dropped' };
const largeResult = { documented: 'Results of up to 1 MiB are now stored' };
const rejectedValue = { documented: "The value stays in the job's log" };
const spanNames = { documented: 'Selects spans by name' };
const keyedIds = { documented: 'Expects the same `key` to give the same job ID' };
const retryLimit = { documented: "Workers of 0.7 raised the queue's `retryLimit`" };

export const differences: Readonly<Record<string, Readonly<Record<string, Difference>>>> = {
  'tests/tasks/step-faults.test.ts': {
    'an event from Python loses the names of its unset fields': reservedKey,
    // It looks for a finished child with `prepare`, which works only within the queue's window of one second.
    'a parent learns of children that expired, lost their lease too often or were forgotten': {
      ...keyedIds,
      dependsOnTiming: true,
    },
  },
  'tests/tasks/step-hooks.test.ts': {
    'a value that the schema refuses is not stored, so a fix and a redrive can replace it': rejectedValue,
  },
  'tests/tasks/tasks.test.ts': {
    'an unusable result completes the job, and makes result() throw': largeResult,
    "Python's lists of unset fields reach no schema": reservedKey,
    'a worker applies declarations, resets no other option, and cron fires once for two workers': retryLimit,
  },
  'tests/client/narrowing.test.ts': {
    'sends or refuses every narrowing option': { privateDetail: "The broker's route table, which now has `phase`" },
  },
  'tests/client/tracing.test.ts': {
    'the span of a handler that throws has its error': spanNames,
    'send, receive and ack of one message have the conventional attributes': spanNames,
  },
  'packages/python/tests/test_django.py': {
    'test_ordinary_tests_of_pytest_django_work_with_the_outbox[postgresql]': {
      documented: 'Settings of the accounts `lanemq-priority…` apply only to older jobs',
    },
  },
  'packages/python/tests/test_operations.py': {
    test_a_thread_that_a_task_left_behind_does_not_keep_the_process: {
      privateDetail: 'Its worker imports lanemq._consumer',
    },
  },
  'packages/python/tests/test_releases.py': { test_jobs_are_stored_as_the_latest_release_stores_them: keyedIds },
  'packages/python/tests/test_scenarios.py': {
    'test_an_unusable_result_neither_repeats_the_job_nor_ends_the_worker[python]': largeResult,
    'test_an_unusable_result_neither_repeats_the_job_nor_ends_the_worker[tasks]': largeResult,
  },
  'packages/python/tests/test_steps.py': {
    test_each_step_that_runs_is_a_span: spanNames,
    // It polls for exactly three checkpoints, which the log now has only for a moment.
    test_waits_end_by_the_brokers_clock_and_hold_only_their_lane: {
      privateDetail: 'The number of checkpoints, which now include the end of each wait',
      dependsOnTiming: true,
    },
    test_a_timeout_ends_a_wait_in_a_thread_that_a_step_waits_for: {
      documented: 'waits inside a step and catches the error or uses a Python thread',
    },
  },
  'packages/python/tests/test_tasks.py': {
    test_an_unusable_result_does_not_look_like_none: largeResult,
    test_a_worker_raises_the_limits_that_its_tasks_need_unless_an_operator_has_lowered_them: retryLimit,
  },
  'packages/python/tests/test_transport.py': {
    test_a_health_port_on_all_addresses_accepts_ipv4_and_ipv6: { privateDetail: 'Worker._health_server' },
  },
  'packages/python/tests/test_typescript_tasks.py': {
    test_both_give_a_job_the_same_id: keyedIds,
    'test_each_follows_the_jobs_of_the_other[python]': largeResult,
    'test_each_follows_the_jobs_of_the_other[tasks]': largeResult,
  },
  'packages/python/tests/test_values.py': {
    test_a_value_arrives_as_it_was_sent_or_the_call_raises: { privateDetail: 'Signature.decode_arguments' },
    test_bytes_that_would_change_are_refused_with_the_cure: { documented: 'use values that 0.7 refused' },
  },
};
