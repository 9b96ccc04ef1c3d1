import { useMutation } from "@tanstack/react-query";
import { useEffect, useId, useRef, useState, type ReactNode } from "react";
import { queryClient } from "../api/queries";
import { ErrorNote } from "./states";

export function Dialog(props: { title: string; onClose: () => void; children: ReactNode }): ReactNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const title = useId();
  useEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} onClose={props.onClose} aria-labelledby={title}>
      <h2 id={title}>{props.title}</h2>
      {props.children}
    </dialog>
  );
}

export function CloseButton({ label }: { label: string }): ReactNode {
  return (
    <button type="button" onClick={(event) => event.currentTarget.closest("dialog")?.close()}>
      {label}
    </button>
  );
}

export interface Form {
  text: (name: string) => string;
  /** With any spaces around it. */
  exact: (name: string) => string;
  /** The same for every try of one dialog, so that a repeated request runs once. */
  headers: { "Idempotency-Key": string };
}

/** A button that changes something. With children, it first shows them in a dialog. */
export function Action(props: {
  label: string;
  title?: string;
  className?: string;
  /** Why the button is disabled. */
  denial?: string;
  run: (form: Form) => Promise<unknown>;
  children?: ReactNode;
}): ReactNode {
  const [isOpen, setOpen] = useState(false);
  const key = useRef("");
  const change = useMutation({
    mutationFn: (data: FormData) => {
      const exact = (name: string) => String(data.get(name) ?? "");
      return props.run({ exact, text: (name) => exact(name).trim(), headers: { "Idempotency-Key": key.current } });
    },
    onSuccess: () => {
      setOpen(false);
      void queryClient.invalidateQueries();
    },
    onError: () => setOpen(true),
  });
  const start = () => {
    key.current = crypto.randomUUID();
    change.reset();
    if (props.children) setOpen(true);
    else change.mutate(new FormData());
  };
  return (
    <>
      <button
        className={props.className}
        disabled={Boolean(props.denial) || (change.isPending && !isOpen)}
        title={props.denial}
        onClick={start}
      >
        {props.label}
      </button>
      {isOpen && (
        <Dialog title={props.title ?? props.label} onClose={() => setOpen(false)}>
          <form
            onSubmit={(event) => {
              event.preventDefault();
              change.mutate(new FormData(event.currentTarget));
            }}
          >
            {props.children}
            {change.error && <ErrorNote error={change.error} />}
            <div className="buttons">
              <CloseButton label="Cancel" />
              <button className="primary" disabled={change.isPending}>
                {props.label}
              </button>
            </div>
          </form>
        </Dialog>
      )}
    </>
  );
}
