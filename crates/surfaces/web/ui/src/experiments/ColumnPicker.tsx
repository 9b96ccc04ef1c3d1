import { useState, type ReactNode } from "react";
import { CloseButton, Dialog } from "../components/Action";
import { contains, Search, Toggle } from "../components/layout";
import { Empty } from "../components/states";

const MAX_SHOWN = 200;

export function ColumnPicker(props: {
  known: string[];
  chosen: string[];
  onChange: (names: string[]) => void;
}): ReactNode {
  const { chosen, onChange } = props;
  const [isOpen, setOpen] = useState(false);
  const [text, setText] = useState("");
  // A full name is offered even if none of the newest experiments has it.
  const typed = /^(params|metrics|tags)\../.test(text) ? [text] : [];
  const matching = props.known.filter((name) => contains(name, text)).slice(0, MAX_SHOWN);
  const names = [...new Set([...matching, ...chosen.filter((name) => contains(name, text)), ...typed])];
  return (
    <>
      <button onClick={() => setOpen(true)}>Columns</button>
      {isOpen && (
        <Dialog title="Columns" onClose={() => setOpen(false)}>
          <Search label="Find a parameter or metric" value={text} onChange={setText} />
          <div className="choices">
            {names.map((name) => (
              <Toggle
                key={name}
                label={name}
                checked={chosen.includes(name)}
                onChange={(on) => onChange(on ? [...chosen, name] : chosen.filter((other) => other !== name))}
              />
            ))}
            {names.length === 0 && <Empty title="No parameters or metrics found" />}
          </div>
          <div className="buttons">
            <CloseButton label="Done" />
          </div>
        </Dialog>
      )}
    </>
  );
}
