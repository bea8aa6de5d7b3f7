/** The tests of earlier releases that do not pass on this build, by release, file and name. */
import { release07, release08 } from '../install/release-build.ts';

/** The test must fail with this error, because of the change that the quotation from upgrade.md describes. */
export interface Difference {
  readonly documented: string;
  readonly error: RegExp;
}

/** The test is not run, because it depends on this, which is not public. */
export interface LeftOut {
  readonly privateDetail: string;
}

export type Entries = Readonly<Record<string, Difference | LeftOut>>;

const reservedKey = 'The key now arrives, instead of being dropped';
const largeResult = 'Results of up to 1 MiB are now stored';
const spanNames = 'Selects spans by name';
const keyedIds = 'Expects the same `key` to give the same job ID';
const retryLimit = "Workers of 0.7 raised the queue's `retryLimit`";
const storedByWorker = { documented: largeResult, error: /At index 1 diff: \('completed', 'x+/ };
const readByOtherSdk = { documented: largeResult, error: /assert \('JobFailed' in 'x+/ };

const negativeDelay = {
  test_bad_arguments_are_refused_at_the_call: {
    documented: 'A negative delay now counts as 0',
    error: /DID NOT RAISE/,
  },
};

const negativeAckDelay = {
  'an invalid delay is refused, and one without effect is reported': {
    documented: 'A negative delay now counts as 0',
    error: /Missing expected rejection/,
  },
};

const of07: Readonly<Record<string, Entries>> = {
  'tests/client/retry-later.test.ts': negativeAckDelay,
  'tests/tasks/step-faults.test.ts': {
    'an event from Python loses the names of its unset fields': {
      documented: reservedKey,
      error: /the event go has another type at lanemq-unset/,
    },
    'a parent learns of children that expired, lost their lease too often or were forgotten': {
      privateDetail: 'The key of a child, by which it is found only during the one second that its queue keeps it',
    },
  },
  'tests/tasks/step-hooks.test.ts': {
    'a value that the schema refuses is not stored, so a fix and a redrive can replace it': {
      documented: "The value stays in the job's log",
      error: /\[\{"position":0,"kind":"checkpoint","name":"rejected:ask".*"score":"high"/,
    },
  },
  'tests/tasks/tasks.test.ts': {
    'an unusable result completes the job, and makes result() throw': {
      documented: largeResult,
      error: /Missing expected rejection.*expected: \/its result was not stored\//s,
    },
    "Python's lists of unset fields reach no schema": { documented: reservedKey, error: /^\+ +'lanemq-unset': \[/m },
    'a worker applies declarations, resets no other option, and cron fires once for two workers': {
      documented: retryLimit,
      error: /^\+ +retryLimit: 3,\n- +retryLimit: 30,/m,
    },
  },
  'tests/client/narrowing.test.ts': {
    'sends or refuses every narrowing option': { privateDetail: "The broker's route table" },
  },
  // Both look for the span named `ack`, and find none.
  'tests/client/tracing.test.ts': {
    'the span of a handler that throws has its error': {
      documented: spanNames,
      error: /of undefined \(reading 'links'\)\s+at linksOf/,
    },
    'send, receive and ack of one message have the conventional attributes': {
      documented: spanNames,
      error: /of undefined \(reading 'kind'\)\s+at \S+ \(\S+tracing\.test\.js/,
    },
  },
  'packages/python/tests/test_django.py': {
    'test_ordinary_tests_of_pytest_django_work_with_the_outbox[postgresql]': {
      documented: 'Settings of the accounts `lanemq-priority…` apply only to older jobs',
      // Two of its inner tests expect that a priority is an account.
      error: /assert \[\(1,\), \(-1,\)\] == \[\(-1,\), \(1,\)\].*assert 'ignores the priorities' in.*= 2 failed, /s,
    },
  },
  'packages/python/tests/test_operations.py': {
    test_a_thread_that_a_task_left_behind_does_not_keep_the_process: { privateDetail: 'The module lanemq._consumer' },
  },
  'packages/python/tests/test_releases.py': {
    test_jobs_are_stored_as_the_latest_release_stores_them: {
      documented: keyedIds,
      error: /assert job_id == job\["id"\]/,
    },
  },
  'packages/python/tests/test_scenarios.py': {
    'test_an_unusable_result_neither_repeats_the_job_nor_ends_the_worker[python]': storedByWorker,
    'test_an_unusable_result_neither_repeats_the_job_nor_ends_the_worker[tasks]': storedByWorker,
  },
  'packages/python/tests/test_steps.py': {
    test_each_step_that_runs_is_a_span: { documented: spanNames, error: /runs\[0\]\.context\.span_id.*IndexError/s },
    test_waits_end_by_the_brokers_clock_and_hold_only_their_lane: {
      privateDetail: 'The number of checkpoints in a log',
    },
  },
  'packages/python/tests/test_tasks.py': {
    ...negativeDelay,
    test_an_unusable_result_does_not_look_like_none: {
      documented: largeResult,
      error: /match="result was not stored".*DID NOT RAISE/s,
    },
    test_a_worker_raises_the_limits_that_its_tasks_need_unless_an_operator_has_lowered_them: {
      documented: retryLimit,
      error: /assert \(3, 7200\) == \(30, 7200\)/,
    },
  },
  'packages/python/tests/test_transport.py': {
    test_a_health_port_on_all_addresses_accepts_ipv4_and_ipv6: { privateDetail: 'Worker._health_server' },
  },
  'packages/python/tests/test_typescript_tasks.py': {
    // Both IDs start with ["jobs","_:work:acme","work:acme@lanemq:, and end with different times.
    test_both_give_a_job_the_same_id: {
      documented: keyedIds,
      error: /At index 0 diff: (\['WyJqb2JzIiwiXzp3b3JrOmFjbWUiLCJ3b3JrOmFjbWVAbGFuZW1x)\w+', None\] != \1/,
    },
    'test_each_follows_the_jobs_of_the_other[python]': readByOtherSdk,
    'test_each_follows_the_jobs_of_the_other[tasks]': readByOtherSdk,
  },
  'packages/python/tests/test_values.py': {
    test_a_value_arrives_as_it_was_sent_or_the_call_raises: { privateDetail: 'Signature.decode_arguments' },
    test_bytes_that_would_change_are_refused_with_the_cure: {
      documented: 'use values that 0.7 refused',
      error: /match="val_json_bytes".*DID NOT RAISE/s,
    },
  },
};

const failedFallback = 'A retry now repeats a caught step if every step after it has failed too';
const keptBranch = 'retries and a redrive do not leave the branch of a caught error that a step has followed';
const waitInThread = {
  documented: 'keeps its slot until the wait ends, as on 0.7',
  error: /is inside the step 'outer'" in .*(TimeoutError|ThreadPool of multiprocessing)/,
};
const untrackedThreads = { privateDetail: 'step_runner._UNTRACKED_SECONDS' };

const reservedHeader = 'Reserved headers of a call are now left out';

const sharedKey = 'is no longer refused beside a task';
const childWithSharedKey = 'a child is not taken for the job of another task with the same stored key';

const of08: Readonly<Record<string, Entries>> = {
  'tests/client/narrowing.test.ts': {
    'sends or refuses every narrowing option': {
      privateDetail: 'selectNothing in scripts/openapi/scopes.ts, which lacks the parameters of later releases',
    },
  },
  'packages/python/tests/test_options.py': {
    test_each_option_that_acts_in_the_process_is_used_by_a_test: {
      privateDetail: "Which options the release's own tests use",
    },
  },
  'tests/client/retry-later.test.ts': negativeAckDelay,
  'tests/tasks/job-options.test.ts': {
    'a key is refused if a job of another task has the same stored key': {
      documented: sharedKey,
      error: /Missing expected rejection.*like one of task/s,
    },
    'a bad value or combination is refused with its reason': {
      documented: reservedHeader,
      error: /Missing expected rejection.*reserved/s,
    },
  },
  'packages/python/tests/test_job_options.py': {
    test_a_key_is_refused_if_a_job_of_another_task_has_the_same_stored_key: {
      documented: sharedKey,
      error: /like one of task.*DID NOT RAISE/s,
    },
    test_a_bad_value_or_combination_is_refused: { documented: reservedHeader, error: /DID NOT RAISE/ },
  },
  'tests/tasks/scenarios.test.ts': {
    [childWithSharedKey]: { documented: sharedKey, error: /0 !== 1/ },
    [keptBranch]: { documented: failedFallback, error: /0 !== 1/ },
  },
  'tests/tasks/step-decisions.test.ts': {
    'a job polls behind a caught error without filling its log, and repeats a throttled step': {
      documented: failedFallback,
      error: /^\+ +4,\n(- +1,| +1,\n- +1)/m,
    },
    'a job that throws the first of many errors is told how to repeat them all': {
      documented: failedFallback,
      error: /did not match the regular expression \/throw new AggregateError/,
    },
  },
  'packages/python/tests/test_tasks.py': negativeDelay,
  'packages/python/tests/test_task_scenarios.py': {
    [`test_scenario[${childWithSharedKey}]`]: { documented: sharedKey, error: /assert 0 == 1/ },
    [`test_scenario[${keptBranch}]`]: { documented: failedFallback, error: /assert 0 == 1/ },
  },
  'packages/python/tests/test_step_decisions.py': {
    test_a_job_polls_for_days_behind_a_caught_error_and_repeats_a_throttled_step: {
      documented: failedFallback,
      error: /assert \(13, \[1, 1, /,
    },
    test_a_job_that_raises_the_first_of_many_errors_is_told_how_to_repeat_them_all: {
      documented: failedFallback,
      error: /assert 'raise an ExceptionGroup' in 'ZeroDivisionError/,
    },
    test_a_wait_that_a_step_hands_to_an_older_thread_is_refused: untrackedThreads,
    test_the_task_and_its_executor_may_wait_beside_a_long_step: untrackedThreads,
  },
  'packages/python/tests/test_steps.py': {
    'test_a_wait_in_a_thread_of_a_step_is_inside_that_step[own pool]': waitInThread,
    'test_a_wait_in_a_thread_of_a_step_is_inside_that_step[shared pool]': waitInThread,
    'test_a_wait_in_a_thread_of_a_step_is_inside_that_step[threads]': waitInThread,
  },
};

/** The tests of each of these releases are run. */
export const differences: Readonly<Record<string, Readonly<Record<string, Entries>>>> = {
  [release08]: of08,
  [release07]: of07,
};
