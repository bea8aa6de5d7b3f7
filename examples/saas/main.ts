/** A NestJS service that imports contacts in the background. */
import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { BadRequestException, Body, Controller, Get, Inject, Module, Param, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Database } from './database.ts';
import { importContacts, Jobs, statusLink } from './jobs.ts';

@Controller()
class ImportController {
  @Inject(Database) private readonly database!: Database;

  @Get()
  page(): Promise<string> {
    return readFile(new URL('page.html', import.meta.url), 'utf8');
  }

  /** This example has no sign-in. Take the account from the user's session instead. */
  @Post('accounts/:account/imports')
  async create(@Param('account') account: string, @Body('emails') emails: unknown) {
    if (!/^[\w-]{1,64}$/.test(account)) throw new BadRequestException('invalid account');
    if (!Array.isArray(emails) || emails.some((email) => typeof email !== 'string')) {
      throw new BadRequestException('emails must be a list of strings');
    }
    // The job exists if and only if the transaction commits.
    return await this.database.transaction(async (db) => {
      await db.query('insert into imports values ($1, $2)', [randomUUID(), account]);
      return await statusLink(await importContacts.using(db).enqueue({ account, emails }));
    });
  }
}

@Module({ controllers: [ImportController], providers: [Database, Jobs] })
class App {}

const app = await NestFactory.create(App, { logger: ['error', 'warn'] });
await app.enableShutdownHooks().listen(process.env.PORT ?? 3000, '127.0.0.1');
console.log(`open ${await app.getUrl()}`);
